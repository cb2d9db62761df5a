//! Helps with the core's types that are `#[non_exhaustive]`.

use core::fmt::Debug;

/// Builds a struct from its defaults and the given fields.
macro_rules! with_defaults {
    ($name:ident { $($field:ident: $value:expr),* $(,)? }) => {{
        let mut built = $name::default();
        $(built.$field = $value;)*
        built
    }};
}
pub(crate) use with_defaults;

/// Fails a run that meets a variant which the core has gained, so that no check skips it.
#[track_caller]
pub(crate) fn unknown(variant: &dyn Debug) -> ! {
    panic!("the simulator does not handle {variant:?}")
}
