//! Orders the function bodies of a WebAssembly module so that similar ones stand together, which
//! makes the gzipped download smaller.
//!
//! gzip finds only what repeats within 32 KiB. `order` treats the bodies as byte strings, and
//! always picks next the one that shares the most with those just before it.

use std::collections::BTreeMap;

/// The length of the pieces by which two strings are compared.
const PIECE: usize = 5;
/// A piece that occurs in this many strings says nothing about them.
const COMMON: usize = 2000;
/// A string attracts others half as much after this many further bytes, which is gzip's window.
const HALF_LIFE: u64 = 32_768;
/// Added to each string's length, so that a few pieces do not put a short string first.
const PADDING: u64 = 200;
/// What one piece adds to a score, before it is shared among the strings that have it.
const WEIGHT: u64 = 1 << 20;

/// Returns the indices of `strings` in their new order.
///
/// The next string is the one with the greatest share of pieces that have occurred recently. All
/// arithmetic is on integers, so that every host gets the same order.
pub fn order(strings: &[&[u8]]) -> Vec<usize> {
    let (owners, pieces) = shared_pieces(strings);
    let mut scores = vec![0; strings.len()];
    let (mut left, mut order) = (Vec::from_iter(0..strings.len()), Vec::new());
    while let Some(best) = (0..left.len())
        .max_by_key(|&at| scores[left[at]] / (strings[left[at]].len() as u64 + PADDING))
    {
        let next = left.swap_remove(best);
        order.push(next);
        let divisor = HALF_LIFE + strings[next].len() as u64;
        for &other in &left {
            scores[other] = scores[other] * HALF_LIFE / divisor;
        }
        for sharing in pieces[next].iter().map(|&piece| &owners[piece]) {
            for &other in sharing {
                scores[other] += WEIGHT / sharing.len() as u64;
            }
        }
    }
    order
}

/// Returns the strings that have each telling piece, and the numbers of each string's pieces.
fn shared_pieces(strings: &[&[u8]]) -> (Vec<Vec<usize>>, Vec<Vec<usize>>) {
    let mut found = BTreeMap::<&[u8], Vec<usize>>::new();
    for (index, string) in strings.iter().enumerate() {
        for piece in string.windows(PIECE) {
            let owners = found.entry(piece).or_default();
            if owners.last() != Some(&index) {
                owners.push(index);
            }
        }
    }
    let is_telling = |owners: &Vec<usize>| (2..COMMON).contains(&owners.len());
    let owners = Vec::from_iter(found.into_values().filter(is_telling));
    let mut pieces = vec![Vec::new(); strings.len()];
    for (piece, sharing) in owners.iter().enumerate() {
        for &index in sharing {
            pieces[index].push(piece);
        }
    }
    (owners, pieces)
}
