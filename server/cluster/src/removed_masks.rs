//! Remembers until when each mask has applied, so that reading the log again does not expose what was masked.
//!
//! The inherited settings have a key for each pattern that has ever applied, such as `history-mask:card*`. Its value is the
//! time of the removal in epoch milliseconds, or empty before that.

use tidemill_record::masks::{Masks, RemovedMasks};

use crate::SettingValues;

const MASKED: &str = "history-mask:";
const LEFT_OUT: &str = "history-leave-out:";
/// Only this many of the latest removals are kept.
const REMOVED_COUNT_MAX: usize = 256;

fn keys(masks: &Masks) -> Vec<String> {
    let masked = masks.masked.iter().map(|it| format!("{MASKED}{it}"));
    masked.chain(masks.left_out.iter().map(|it| format!("{LEFT_OUT}{it}"))).collect()
}

fn is_mask(key: &str) -> bool {
    key.starts_with(MASKED) || key.starts_with(LEFT_OUT)
}

/// The masks that are not `current`. One whose removal is not stored yet still applies to all records.
pub(crate) fn read(stored: &SettingValues, current: &Masks) -> RemovedMasks {
    let current = keys(current);
    let removed =
        stored.iter().filter(|(key, _)| is_mask(key) && !current.contains(key)).map(|(key, until_ms)| {
            let patterns = |prefix| Vec::from_iter(key.strip_prefix(prefix).map(str::to_owned));
            (
                until_ms.parse().unwrap_or(i64::MAX),
                Masks { masked: patterns(MASKED), left_out: patterns(LEFT_OUT) },
            )
        });
    RemovedMasks(removed.collect())
}

/// Records that exactly the `current` masks apply now.
pub(crate) fn update(stored: &mut SettingValues, current: &Masks, now_ms: i64) {
    for (_, until_ms) in stored.iter_mut().filter(|(key, until_ms)| is_mask(key) && until_ms.is_empty()) {
        *until_ms = now_ms.to_string();
    }
    stored.extend(keys(current).into_iter().map(|key| (key, String::new())));
    let removed = stored.iter().filter(|(key, _)| is_mask(key));
    let mut removed =
        Vec::from_iter(removed.filter_map(|(key, ms)| Some((ms.parse::<i64>().ok()?, key.clone()))));
    removed.sort_unstable();
    removed.iter().rev().skip(REMOVED_COUNT_MAX).for_each(|(_, key)| _ = stored.remove(key));
}

#[cfg(test)]
mod tests {
    use tidemill_record::masks::Shown;

    use super::*;

    #[test]
    fn a_removed_mask_applies_to_older_records() {
        let (mut stored, none) =
            (SettingValues::from([("history-days".into(), "7".into())]), Masks::default());
        let shown = |stored: &SettingValues, time_ms| {
            ["card", "pin"].map(|it| read(stored, &none).at(time_ms, &none).of(it))
        };
        update(&mut stored, &Masks { masked: vec!["c*".into()], left_out: vec!["pin".into()] }, 10);
        assert_eq!(shown(&stored, 99), [Shown::Masked, Shown::LeftOut]);
        update(&mut stored, &Masks { masked: vec!["c*".into()], left_out: vec![] }, 20);
        [30, 40].into_iter().for_each(|now_ms| update(&mut stored, &none, now_ms));
        assert_eq!(shown(&stored, 20), [Shown::Masked, Shown::LeftOut]);
        assert_eq!(shown(&stored, 30), [Shown::Masked, Shown::Whole]);
        assert_eq!(shown(&stored, 31), [Shown::Whole; 2]);
        for number in 0..300 {
            update(&mut stored, &Masks { masked: vec![number.to_string()], left_out: vec![] }, 50 + number);
        }
        assert!(stored.len() == REMOVED_COUNT_MAX + 2 && stored.contains_key("history-mask:298"));
    }
}
