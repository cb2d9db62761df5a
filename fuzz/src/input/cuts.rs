//! Cutting bytes at places the input chooses.

/// Splits `bytes` by cycling through the lengths in `recipe`. An empty recipe gives one piece, and
/// so do empty bytes, because a read without bytes is still a call.
pub fn pieces<'a>(mut bytes: &'a [u8], recipe: &[u8]) -> Vec<&'a [u8]> {
    let mut pieces = Vec::new();
    let lengths = recipe.iter().map(|length| usize::from(*length).max(1));
    for length in lengths.cycle() {
        if bytes.len() <= length {
            break;
        }
        let (piece, rest) = bytes.split_at(length);
        pieces.push(piece);
        bytes = rest;
    }
    pieces.push(bytes);
    pieces
}
