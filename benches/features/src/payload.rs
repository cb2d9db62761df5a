//! Makes and checks numbered payloads, which have the same form in each language.

use std::mem::replace;

use serde::{Deserialize, Serialize};

use crate::{Job, Result};

#[derive(Serialize, Deserialize)]
pub(crate) struct Order {
    pub(crate) number: u32,
    items: Vec<Item>,
}

#[derive(Serialize, Deserialize)]
struct Item {
    id: usize,
    name: String,
    tags: Vec<String>,
    place: Place,
}

#[derive(Serialize, Deserialize)]
struct Place {
    x: f64,
    free: bool,
}

impl Order {
    pub(crate) fn new(job: &Job) -> Self {
        let item = |id| Item {
            id,
            name: format!("item {id}"),
            tags: vec!["red".into(), "large".into()],
            place: Place {
                x: id as f64 + 0.37,
                free: true,
            },
        };
        let items = if job.nested { job.size } else { 0 };
        let items = (0..items).map(item).collect();
        Self { number: 0, items }
    }

    pub(crate) fn check(&self, job: &Job, number: u32) -> Result {
        check(
            self.number == number && self.items.len() == job.size,
            number,
        )
    }
}

pub(crate) fn bytes(job: &Job, number: u32) -> Vec<u8> {
    let mut bytes = vec![0; job.size];
    bytes[..4].copy_from_slice(&number.to_le_bytes());
    bytes
}

pub(crate) fn check_bytes(job: &Job, number: u32, bytes: &[u8]) -> Result {
    let is_right = bytes.len() == job.size && bytes.starts_with(&number.to_le_bytes());
    check(is_right, number)
}

/// Jobs have no order, so this accepts each number once. `is_done` has an entry for each.
pub(crate) fn check_job(job: &Job, is_done: &mut [bool], bytes: &[u8]) -> Result {
    let number = u32::from_le_bytes(*bytes.first_chunk().ok_or("a job has no number")?);
    match is_done.get_mut(number as usize).map(|it| replace(it, true)) {
        Some(false) => check_bytes(job, number, bytes),
        _ => Err(format!("job {number} is repeated or was never sent").into()),
    }
}

fn check(is_right: bool, number: u32) -> Result {
    match is_right {
        true => Ok(()),
        false => Err(format!("message {number} is missing").into()),
    }
}
