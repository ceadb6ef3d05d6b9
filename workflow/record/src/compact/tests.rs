//! Round trips, sizes and corrupt input of compact entries.

use tidemill_base::random::Random;

use super::*;
use crate::value::{ProcessInstanceCreationValue, Value, VariableValue};
use crate::{
    Document, Intent, PackedValue, RecordHeader, RecordType, RejectionType, ValueType, json_to_message_pack,
    put_record, records,
};

const HEADER: RecordHeader = RecordHeader {
    position: 7,
    key: -1,
    source_position: 6,
    timestamp: 1_000,
    operation_reference: -1,
    value_type: ValueType::Job,
    intent: Intent(2),
    record_type: RecordType::Event,
    rejection_type: RejectionType::NullVal,
    record_version: 1,
    flags: 0,
};

/// Compacts records and checks that each way of reading returns them.
fn round_trip(compactor: &mut Compactor, plain: &[u8]) -> Vec<u8> {
    let entry = compactor.compact(plain, &mut vec![0; plain.len()]).to_vec();
    assert!(expand(&entry) == plain && Expander::default().expand(&entry) == plain);
    let mut batch = vec![9; 5];
    expand_into(&entry, &mut batch);
    assert!(batch[..5] == [9; 5] && batch[5..] == *plain);
    assert_eq!(expanded_bytes(&entry), plain.len());
    assert_eq!(first_timestamp(&entry), records(plain).next().map(|record| record.unwrap().header.timestamp));
    entry
}

/// Records with arbitrary headers, whose bodies mix new bytes, runs and parts of earlier records.
fn random_records(random: &mut Random) -> Vec<u8> {
    let (mut plain, mut header) = (Vec::new(), HEADER);
    for _ in 0..random.below(12) {
        let RecordHeader { position, key, source_position, timestamp, operation_reference, .. } = &mut header;
        for field in [position, key, source_position, timestamp, operation_reference] {
            let choices =
                [*field, field.wrapping_add(1), i64::MIN, i64::MAX, random.next_u64().cast_signed()];
            *field = choices[random.below(5) as usize];
        }
        header.flags = random.next_u64() as u16;
        header.value_type = [ValueType::Job, ValueType::Variable][random.below(2) as usize];
        let reason = ["", "no such job"][random.below(2) as usize];
        put_record(&mut plain, &header, reason, |out| {
            for _ in 0..random.below(4) {
                let (length, start) = (random.below(300) as usize, random.below(out.len() as u64) as usize);
                match random.below(3) {
                    0 => out.extend((0..length).map(|_| random.next_u64() as u8)),
                    1 => out.resize(out.len() + length, 0),
                    _ => out.extend_from_within(start..out.len().min(start + length)),
                }
            }
        });
    }
    plain
}

#[test]
fn random_entries_expand_to_their_records() {
    let (mut random, mut compactor) = (Random::new(1), Compactor::default());
    let entries = (0..5_000).map(|_| round_trip(&mut compactor, &random_records(&mut random)));
    assert!(entries.filter(|entry| entry.starts_with(&MAGIC)).count() > 4_000);
}

#[test]
fn corrupt_entries_do_not_panic_and_truncated_ones_are_malformed() {
    let mut random = Random::new(2);
    for _ in 0..5_000 {
        let mut entry = round_trip(&mut Compactor::default(), &random_records(&mut random));
        if entry.starts_with(&MAGIC) {
            let offset = 1 + random.below(entry.len() as u64 - 1) as usize;
            assert!(records(&expand(&entry[..offset])).next().unwrap().is_err());
            entry[offset] = random.next_u64() as u8;
            let expanded = expand(&entry);
            assert!(expanded == entry || expanded.len() == expanded_bytes(&entry));
        }
    }
}

#[test]
fn records_stay_plain_if_the_buffer_is_too_small() {
    let mut plain = Vec::new();
    put_record(&mut plain, &HEADER, "", |out| out.extend(0..200));
    assert_eq!(Compactor::default().compact(&plain, &mut [0; 100]), plain);
}

/// The bytes were written by hand from the description of the format.
#[test]
fn the_format_is_stable() {
    let mut plain = Vec::new();
    put_record(&mut plain, &HEADER, "", |out| out.extend(b"abcdefgh"));
    put_record(&mut plain, &RecordHeader { position: 8, flags: 1, ..HEADER }, "", |out| {
        out.extend(b"abcdefg!")
    });
    let types = &plain[TYPES];
    let version = [0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 1];
    let first = [types, &[0b11_1111, 12, 1, 12, 0xd0, 0x0f, 1], &version, &[8, 8], b"abcdefgh"].concat();
    let second = [types, &[0b10_0000, 2, 8, 0, 7, 56, 1, b'!']].concat();
    assert_eq!(
        round_trip(&mut Compactor::default(), &plain),
        [vec![1, 0, 0, 0, 0x80, 1], first, second].concat()
    );
}

#[test]
fn variables_are_stored_once() {
    let mut random = Random::new(3);
    for (variable_count, item_count) in [(1, 200), (8, 20), (40, 4), (5, 10_000), (300, 100)] {
        let mut item = || format!(r#"{{"description":"the same words","id":"{:x}"}}"#, random.next_u64());
        let mut value = || (0..item_count).map(|_| item()).collect::<Vec<_>>().join(",");
        let members: Vec<_> =
            (0..variable_count).map(|number| format!(r#""v{number}":[{}]"#, value())).collect();
        let (mut document, mut plain) = (Vec::new(), Vec::new());
        json_to_message_pack(&format!("{{{}}}", members.join(",")), &mut document).unwrap();
        let creation = ProcessInstanceCreationValue { variables: Document(&document), ..Default::default() };
        put_record(&mut plain, &HEADER, "", |out| creation.put(out));
        for (name, value) in Document(&document).entries() {
            let variable = VariableValue { name, value: PackedValue(value), ..Default::default() };
            let header = RecordHeader { value_type: ValueType::Variable, ..HEADER };
            put_record(&mut plain, &header, "", |out| variable.put(out));
        }
        let created =
            ProcessInstanceCreationValue { bpmn_process_id: "order", process_instance_key: 5, ..creation };
        put_record(&mut plain, &HEADER, "", |out| created.put(out));
        let bytes = round_trip(&mut Compactor::default(), &plain).len();
        assert!(bytes <= document.len() * 11 / 10 + 40 * variable_count, "{bytes} for {}", document.len());
    }
}
