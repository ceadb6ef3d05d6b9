//! The calibration as text, stored in the data directory.

use tidemill_core::io::DurableMethod;

use super::Calibration;

impl Calibration {
    /// The text of [`super::FILE_NAME`].
    pub fn to_text(&self) -> String {
        let mut text = String::from(
            "# The durable write method that calibration selected for this disk. Delete this file to calibrate again.\n",
        );
        text += &format!("method = \"{}\"\n", self.method.name());
        text += &format!("idle_write_ns = {}\n", self.idle_write_ns);
        text += &format!("busy_write_ns = {}\n", self.busy_write_ns);
        text += &format!("depth = {}\n", self.depth);
        text += &format!("overlap_bytes = {}\n", self.overlap_bytes);
        text += &format!("direct = {}\n", self.direct);
        text += &format!("environment = \"{}\"\n", self.environment);
        for measured in &self.measured {
            text += &format!("# {measured}\n");
        }
        text
    }

    /// Parses the text of [`Calibration::to_text`]; `None` for any other text.
    pub fn parse(text: &str) -> Option<Self> {
        let value = |key: &str| {
            let line = text.lines().find(|line| line.split('=').next().map(str::trim) == Some(key))?;
            line.split_once('=').map(|(_, value)| value.trim().trim_matches('"').to_owned())
        };
        let depth = value("depth")?.parse().ok().filter(|depth| (1..=4).contains(depth))?;
        let overlap_bytes = value("overlap_bytes")?.parse().ok().filter(|bytes| *bytes > 0)?;
        Some(Self {
            method: DurableMethod::from_name(&value("method")?)?,
            idle_write_ns: value("idle_write_ns")?.parse().ok()?,
            busy_write_ns: value("busy_write_ns")?.parse().ok()?,
            depth,
            overlap_bytes,
            direct: value("direct")?.parse().ok()?,
            environment: value("environment")?,
            measured: Vec::new(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stored_calibration_can_be_read() {
        let calibration = Calibration {
            method: DurableMethod::LinkedSync,
            idle_write_ns: 95_000,
            busy_write_ns: 110_000,
            depth: 2,
            overlap_bytes: 65_536,
            direct: true,
            environment: "uring 6.1 ext4 8:1".to_owned(),
            measured: Vec::new(),
        };
        let text = calibration.to_text();
        assert_eq!(Calibration::parse(&text), Some(calibration));
        assert_eq!(Calibration::parse("method = \"prayer\"\ndepth = 1"), None);
        for missing in ["overlap_bytes", "busy_write_ns"] {
            let older: String = text
                .lines()
                .filter(|line| !line.starts_with(missing))
                .map(|line| format!("{line}\n"))
                .collect();
            assert_eq!(Calibration::parse(&older), None, "a file of an older version, without {missing}");
        }
    }
}
