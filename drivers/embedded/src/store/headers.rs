//! Follows the headers of a page as the library does, to find the damage that it skips silently.
//!
//! A header has these fields, in little-endian order:
//!
//! ```text
//! checksum of the data, or 0 once the item is removed: 4 | length of the data: 2 | its CRC-16: 2
//! ```

use embedded_storage_async::nor_flash::NorFlash;

use super::page::{ERASED, HEADER_LEN, LONGEST_WORD, item_size, room, word};

/// The header of an empty item that is already removed.
///
/// After a damaged header, the library seeks the next one word by word. With short words, it thus
/// tries bytes of both together. The removal of a record changes its header, which could complete
/// the damaged one and hide later records. So a fence, which never changes, goes between them.
pub(super) const FENCE: [u8; HEADER_LEN] = ((crc_of_len(0) as u64) << 48).to_le_bytes();

pub(super) struct Survey {
    /// Where the next item would go, if a [`FENCE`] must go there first.
    pub(super) fence_at: Option<u32>,
    /// Whether every header is intact, and says that its item is removed.
    pub(super) is_all_removed: bool,
}

pub(super) async fn survey<F: NorFlash>(flash: &mut F, page: u32) -> Result<Survey, F::Error> {
    let mut at = page as usize + word::<F>();
    let end = at + room::<F>();
    let mut survey = Survey {
        fence_at: None,
        is_all_removed: true,
    };
    let mut follows_damage = false;
    let mut buffer = [0; LONGEST_WORD];
    let header = &mut buffer[..item_size::<F>(0)];
    while at + header.len() <= end {
        flash.read(at as u32, header).await?;
        if header.iter().all(|byte| *byte == ERASED) {
            let needs_fence = follows_damage && word::<F>() < HEADER_LEN;
            survey.fence_at = needs_fence.then_some(at as u32);
            break;
        }
        let [len, crc] = [4, 6].map(|at| u16::from_le_bytes([header[at], header[at + 1]]));
        let next = at + item_size::<F>(len.into());
        follows_damage = crc != crc_of_len(len) || next > end;
        survey.is_all_removed &= !follows_damage && header[..4] == [0; 4];
        at = match follows_damage {
            true => at + word::<F>(),
            false => next,
        };
    }
    Ok(survey)
}

/// The library does not export this checksum. It never is 0xffff, which erased flash would match.
const fn crc_of_len(len: u16) -> u16 {
    const POLYNOMIAL: u16 = 0x1a2e;
    let (mut crc, mut bits) = (!len, 0);
    while bits < u16::BITS {
        crc = (crc >> 1) ^ ((crc & 1) * POLYNOMIAL);
        bits += 1;
    }
    if crc == 0 { 0xfffe } else { !crc }
}
