//! Tests of the sizes in flags, environment variables and the configuration file.

use clap::{Args, Command};

use crate::config::Settings;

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
