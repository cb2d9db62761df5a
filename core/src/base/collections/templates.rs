//! Saves memory for many similar byte strings, by storing only how each differs from a template.
//!
//! The first string of each length becomes the template for that length. This suits the signed
//! membership records of one issuer, which have the same field names, realm and signer at the same
//! offsets. A string that resembles no other grows by an eighth.

use alloc::boxed::Box;
use alloc::vec::Vec;

/// Longer strings are stored whole, which limits the templates to half a megabyte.
const MAX_LEN: usize = 1024;
/// The length that marks a string without a template.
const WHOLE: u16 = 0;

/// The length of a template in two bytes. Then, for every eight bytes of it, a mask of those that
/// differ, and their values.
#[derive(Debug)]
pub(crate) struct Difference(Box<[u8]>);

impl Difference {
    pub(crate) fn memory(&self) -> usize {
        self.0.len()
    }
}

/// The templates, indexed by their length. An empty one is absent.
#[derive(Debug, Default)]
pub(crate) struct Templates(Vec<Box<[u8]>>);

impl Templates {
    pub(crate) fn compress(&mut self, bytes: &[u8]) -> Difference {
        let len = bytes.len();
        if len > MAX_LEN {
            return Difference([&WHOLE.to_le_bytes(), bytes].concat().into());
        }
        self.0.resize_with(self.0.len().max(len + 1), Box::default);
        if self.0[len].is_empty() {
            self.0[len] = bytes.into();
        }
        let mut out = Vec::with_capacity(2 * len);
        out.extend((len as u16).to_le_bytes());
        for (group, template) in bytes.chunks(8).zip(self.0[len].chunks(8)) {
            let mask_at = out.len();
            out.push(0);
            for bit in (0..group.len()).filter(|at| group[*at] != template[*at]) {
                out[mask_at] |= 1 << bit;
                out.push(group[bit]);
            }
        }
        Difference(out.as_slice().into())
    }

    /// Restores a string that these templates have compressed.
    pub(crate) fn expand(&self, Difference(stored): &Difference) -> Vec<u8> {
        let mut rest = stored[2..].iter().copied();
        let mut bytes = match u16::from_le_bytes([stored[0], stored[1]]) {
            WHOLE => return rest.collect(),
            len => self.0[usize::from(len)].to_vec(),
        };
        for group in bytes.chunks_mut(8) {
            let mask = rest.next().unwrap_or_default();
            for (bit, byte) in (0..8).filter(|bit| mask & (1 << bit) != 0).zip(&mut rest) {
                group[bit] = byte;
            }
        }
        bytes
    }

    pub(crate) fn memory(&self) -> usize {
        self.0.iter().map(|it| size_of_val(it) + it.len()).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn strings_of_every_length_are_restored() {
        let mut templates = Templates::default();
        for len in (0..20).chain(MAX_LEN - 1..=MAX_LEN + 1) {
            let strings = [3, 1, 5, 256].map(|n| Vec::from_iter((0..len).map(|at| (at % n) as u8)));
            let stored = strings.each_ref().map(|bytes| templates.compress(bytes));
            assert_eq!(stored.map(|it| templates.expand(&it)), strings);
        }
    }

    #[test]
    fn bytes_that_match_the_template_take_one_bit() {
        let (mut templates, mut bytes) = (Templates::default(), [7; 320]);
        templates.compress(&bytes);
        bytes[100..164].fill(9);
        assert_eq!(templates.compress(&bytes).memory(), 2 + 320 / 8 + 64);
    }
}
