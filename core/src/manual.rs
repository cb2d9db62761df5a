//! Guides: [writing a driver](driver), [build settings](build), the [glossary], the promise's
//! [exceptions] and the [threat model](threats).

// The page's example needs the test bed.
#[cfg_attr(any(not(doctest), feature = "testbed"), doc = include_str!("manual/driver.md"))]
#[expect(clippy::test_attr_in_doctest, reason = "the bed's tests run it")]
pub mod driver {}

#[doc = include_str!("manual/build.md")]
pub mod build {}

#[doc = include_str!("manual/exceptions.md")]
pub mod exceptions {}

#[doc = include_str!("manual/glossary.md")]
pub mod glossary {}

#[doc = include_str!("manual/threats.md")]
pub mod threats {}
