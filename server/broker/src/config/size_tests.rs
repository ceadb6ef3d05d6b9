//! Tests of the sizes in flags, environment variables and the configuration file.

use clap::{Args, Command};

use crate::config::Settings;
use tidemill_size::*;

#[test]
fn sizes_have_units() {
    for (text, bytes) in [
        ("2147483648", 2 << 30),
        (" 2G", 2 << 30),
        ("2Gi", 2 << 30),
        ("512 MiB", 512 << 20),
        ("300m", 300 << 20),
        ("64KB", 64 << 10),
        ("1t", 1 << 40),
        ("+7B", 7),
    ] {
        assert_eq!(text.parse::<ByteCount>(), Ok(Size(bytes)), "{text}");
    }
    for text in ["", "G", "-1", "1.5G", "2 gallons", "2iB", "99999999999T"] {
        assert!(text.parse::<ByteCount>().is_err(), "{text}");
    }
}

#[test]
fn a_plain_number_has_the_unit_of_its_setting() {
    assert_eq!("16".parse::<KibCount>(), Ok(Size(16)));
    assert_eq!("16MiB".parse::<KibCount>(), Ok(Size(16 << 10)));
    assert!("1500B".parse::<KibCount>().unwrap_err().contains("whole number of KiB"));
    assert_eq!(MibCount::within::<0, 2048>("2G"), Ok(2048));
    assert_eq!(MibCount::within::<0, 2047>("2G"), Err("expected 0 to 2047 MiB".to_owned()));
}

#[test]
fn every_size_setting_accepts_units_as_a_flag_and_in_the_file() {
    let command = Settings::augment_args(Command::new("start"));
    let sizes = command.get_arguments().filter(|flag| {
        flag.get_value_names().is_some_and(|names| ["BYTES", "KIB", "MIB"].contains(&names[0].as_str()))
    });
    let names: Vec<&str> = sizes.filter_map(|flag| flag.get_long()).collect();
    assert!(names.len() >= 5, "{names:?}");
    for name in names {
        command.clone().try_get_matches_from(["start", &format!("--{name}=2GiB")]).expect(name);
        for value in ["'2GiB'", "1024"] {
            toml::from_str::<Settings>(&format!("{name} = {value}")).expect(name);
        }
        let error = toml::from_str::<Settings>(&format!("{name} = -1")).unwrap_err();
        assert!(error.message().contains("a whole number of"), "{error}");
    }
}
