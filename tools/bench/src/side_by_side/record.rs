//! What was measured: figures with names, their medians, and one JSON line per run.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use serde_json::Value;

use crate::load::meter::Meter;

/// The figures of one run of one cell.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Figures {
    /// Single numbers.
    pub numbers: BTreeMap<String, f64>,
    /// Numbers second by second.
    pub series: BTreeMap<String, Vec<f64>>,
    /// Why the run is incomplete.
    pub failure: Option<String>,
}

impl Figures {
    /// Adds a number.
    pub fn set(&mut self, name: impl Into<String>, number: f64) {
        self.numbers.insert(name.into(), number);
    }

    /// Adds a series.
    pub fn set_series(&mut self, name: impl Into<String>, series: Vec<f64>) {
        self.series.insert(name.into(), series);
    }

    /// Returns a number, if it was measured.
    pub fn get(&self, name: &str) -> Option<f64> {
        self.numbers.get(name).copied()
    }

    /// Adds the rate, latencies and error count of one kind of operation, with `name` as their prefix.
    pub fn set_meter(&mut self, name: &str, meter: &Meter) {
        self.set(format!("{name}_ops_s"), meter.rate());
        self.set(format!("{name}_errors"), meter.errors as f64);
        if meter.count() > 0 {
            self.set(format!("{name}_p50_ms"), meter.latency.quantile_us(0.5) / 1e3);
            self.set(format!("{name}_p99_ms"), meter.latency.quantile_us(0.99) / 1e3);
            self.set(format!("{name}_max_ms"), meter.latency.max_us() / 1e3);
        }
    }

    /// What every load tells: rate, latencies, the server's processor time per operation.
    pub fn of_load(meter: &Meter, cpu: std::time::Duration) -> Figures {
        let mut figures = Figures::default();
        figures.set("ops_s", meter.rate());
        figures.set("p50_us", meter.latency.quantile_us(0.5));
        figures.set("p99_us", meter.latency.quantile_us(0.99));
        figures.set("cpu_us_op", cpu.as_secs_f64() * 1e6 / meter.count().max(1) as f64);
        figures
    }
}

/// Which server.
#[derive(Copy, Clone, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub enum Side {
    /// The one of this project.
    Ours,
    /// The other.
    Peer,
    /// An older build of Cetera.
    Previous,
}

impl Side {
    /// Returns the name used in the JSON records.
    pub fn name(self) -> &'static str {
        match self {
            Side::Ours => "ours",
            Side::Peer => "peer",
            Side::Previous => "previous",
        }
    }

    /// Returns the name used in the report.
    pub fn label(self) -> &'static str {
        match self {
            Side::Ours => "Cetera",
            Side::Peer => "Baseline",
            Side::Previous => "Older build",
        }
    }
}

/// One run of one cell.
#[derive(Clone, Debug)]
pub struct Record {
    /// The cell.
    pub cell: &'static str,
    /// The server.
    pub side: Side,
    /// Its version.
    pub version: String,
    /// Counted from 1.
    pub run: usize,
    /// What was measured.
    pub figures: Figures,
}

impl Record {
    /// As one line.
    pub fn json(&self) -> String {
        let mut line = format!(
            "{{\"cell\":\"{}\",\"server\":\"{}\",\"version\":\"{}\",\"run\":{}",
            self.cell,
            self.side.name(),
            self.version,
            self.run
        );
        for (name, number) in &self.figures.numbers {
            let _ = write!(line, ",\"{name}\":{}", short(*number));
        }
        for (name, series) in &self.figures.series {
            let numbers: Vec<String> = series.iter().map(|n| short(*n)).collect();
            let _ = write!(line, ",\"{name}\":[{}]", numbers.join(","));
        }
        if let Some(failure) = &self.figures.failure {
            let _ = write!(line, ",\"failure\":{}", Value::from(failure.as_str()));
        }
        line.push('}');
        line
    }

    /// Parses a line that [`Record::json`] wrote. Returns `None` if it is malformed or belongs to none of `cells`.
    pub fn parse(line: &str, cells: &[&'static str]) -> Option<Record> {
        let Value::Object(mut fields) = serde_json::from_str(line).ok()? else { return None };
        let mut text = |name| Some(fields.remove(name)?.as_str()?.to_owned());
        let (cell, side, version, failure) = (text("cell")?, text("server")?, text("version")?, text("failure"));
        let cell = *cells.iter().find(|known| **known == cell)?;
        let side = [Side::Ours, Side::Peer, Side::Previous].into_iter().find(|known| known.name() == side)?;
        let run = fields.remove("run")?.as_u64()? as usize;
        let mut figures = Figures { failure, ..Figures::default() };
        for (name, value) in fields {
            match value {
                Value::Array(series) => figures.set_series(name, series.iter().filter_map(Value::as_f64).collect()),
                number => figures.set(name, number.as_f64()?),
            }
        }
        Some(Record { cell, side, version, run, figures })
    }
}

/// Three digits behind the point at most, none where they say nothing.
fn short(number: f64) -> String {
    if number.abs() >= 1000.0 { format!("{number:.0}") } else { format!("{}", (number * 1000.0).round() / 1000.0) }
}

/// The median of one figure over the runs of one cell, None if it was not measured.
pub fn median(records: &[Record], cell: &str, side: Side, figure: &str) -> Option<f64> {
    let of_it = records.iter().filter(|r| r.cell == cell && r.side == side);
    let mut numbers: Vec<f64> = of_it.filter_map(|r| r.figures.numbers.get(figure).copied()).collect();
    numbers.sort_by(f64::total_cmp);
    let upper = *numbers.get(numbers.len() / 2)?;
    Some(if numbers.len().is_multiple_of(2) { (numbers[numbers.len() / 2 - 1] + upper) / 2.0 } else { upper })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(run: usize, number: f64) -> Record {
        let mut figures = Figures::default();
        figures.set("ops_s", number);
        figures.set_series("by_second", vec![1.0, 2.5]);
        Record { cell: "put", side: Side::Ours, version: "1".to_owned(), run, figures }
    }

    #[test]
    fn a_line_can_be_read_back() {
        let mut written = record(2, 0.25);
        written.figures.failure = Some("a \"quoted\" reason".to_owned());
        let read = Record::parse(&written.json(), &["get", "put"]).unwrap();
        assert_eq!((read.json(), read.figures), (written.json(), written.figures.clone()));
        assert!(Record::parse(&written.json(), &["get"]).is_none());
    }

    #[test]
    fn medians_and_lines() {
        let mut records = vec![record(1, 3.0), record(2, 1.0), record(3, 1000.4)];
        assert_eq!(median(&records, "put", Side::Ours, "ops_s"), Some(3.0));
        records.pop();
        assert_eq!(median(&records, "put", Side::Ours, "ops_s"), Some(2.0));
        assert_eq!(median(&records, "put", Side::Peer, "ops_s"), None);
        assert_eq!(
            record(3, 1000.4).json(),
            r#"{"cell":"put","server":"ours","version":"1","run":3,"ops_s":1000,"by_second":[1,2.5]}"#
        );
    }
}
