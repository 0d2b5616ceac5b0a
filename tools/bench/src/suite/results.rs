//! Holds the figures of each run, and converts them to and from JSON lines.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::time::Duration;

use serde_json::Value;

use crate::load::meter::Meter;

/// The figure that identifies the invocation that produced a record: its start in Unix seconds.
pub(crate) const INVOCATION: &str = "invocation";

/// The measurements of one run. A name ends with its unit, and is printed as it is.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Figures {
    pub(crate) numbers: BTreeMap<String, f64>,
    /// Series appear only in the raw data and in charts.
    pub(crate) series: BTreeMap<String, Vec<f64>>,
    /// The reason why the run is incomplete.
    pub(crate) failure: Option<String>,
}

impl Figures {
    pub(crate) fn set(&mut self, name: impl Into<String>, number: f64) {
        self.numbers.insert(name.into(), number);
    }

    pub(crate) fn set_series(&mut self, name: impl Into<String>, series: Vec<f64>) {
        self.series.insert(name.into(), series);
    }

    pub(crate) fn get(&self, name: &str) -> Option<f64> {
        self.numbers.get(name).copied()
    }

    /// Adds the rate, latencies and error count of one kind of operation, with `name` as their prefix.
    pub(crate) fn set_meter(&mut self, name: &str, meter: &Meter) {
        self.set(format!("{name}_ops_s"), meter.rate());
        self.set(format!("{name}_errors"), meter.errors as f64);
        if meter.count() > 0 {
            self.set_latency(name, meter);
            self.set(format!("{name}_max_ms"), meter.latency.max_us() / 1e3);
        }
    }

    /// Adds the median and p99 latency, with `name` as their prefix.
    pub(crate) fn set_latency(&mut self, name: &str, meter: &Meter) {
        self.set(format!("{name}_p50_ms"), meter.latency.quantile_us(0.5) / 1e3);
        self.set(format!("{name}_p99_ms"), meter.latency.quantile_us(0.99) / 1e3);
    }

    /// Like [`Figures::set_meter`], but also adds the throughput and p99 latency of each full second.
    pub(crate) fn set_meter_by_second(&mut self, name: &str, meter: &Meter) {
        self.set_meter(name, meter);
        let seconds = meter.seconds.iter().take(meter.measured().as_secs() as usize);
        let (counts, p99) = seconds.map(|second| (second.count() as f64, second.quantile_us(0.99) / 1e3)).unzip();
        self.set_series(format!("{name}_ops_by_second"), counts);
        self.set_series(format!("{name}_p99_ms_by_second"), p99);
    }

    /// Adds the rate and latencies of a run's only load, and the servers' CPU time per operation.
    pub(crate) fn set_load(&mut self, meter: &Meter, cpu: Duration) {
        self.set("ops_s", meter.rate());
        self.set("p50_us", meter.latency.quantile_us(0.5));
        self.set("p99_us", meter.latency.quantile_us(0.99));
        self.set("cpu_us_op", meter.per_operation_us(cpu));
    }
}

/// A server's role in a comparison.
#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub(crate) enum Side {
    /// The server under test, from `--server`.
    Current,
    /// etcd, from `--peer`.
    Peer,
    /// An older Cetera binary, from `--previous`.
    Previous,
}

impl Side {
    pub(crate) const ALL: [Side; 3] = [Side::Current, Side::Peer, Side::Previous];

    /// Returns the name used in the JSON records.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Side::Current => "ours",
            Side::Peer => "peer",
            Side::Previous => "previous",
        }
    }
}

/// One run of one part on one server.
#[derive(Clone, Debug)]
pub(crate) struct Record {
    pub(crate) part: &'static str,
    pub(crate) side: Side,
    pub(crate) version: String,
    /// Counts from 1.
    pub(crate) run: usize,
    pub(crate) figures: Figures,
}

impl Record {
    /// Formats the record as one line of JSON.
    pub(crate) fn json(&self) -> String {
        let mut line = format!(
            "{{\"cell\":\"{}\",\"server\":\"{}\",\"version\":\"{}\",\"run\":{}",
            self.part,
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

    /// Parses a line that [`Record::json`] wrote. Returns `None` if it is malformed or belongs to none of `parts`.
    pub(crate) fn parse(line: &str, parts: &[&'static str]) -> Option<Record> {
        let Value::Object(mut fields) = serde_json::from_str(line).ok()? else { return None };
        let mut text = |name| Some(fields.remove(name)?.as_str()?.to_owned());
        let (part, side, version, failure) = (text("cell")?, text("server")?, text("version")?, text("failure"));
        let part = *parts.iter().find(|known| **known == part)?;
        let side = Side::ALL.into_iter().find(|known| known.name() == side)?;
        let run = fields.remove("run")?.as_u64()? as usize;
        let mut figures = Figures { failure, ..Figures::default() };
        for (name, value) in fields {
            match value {
                Value::Array(series) => figures.set_series(name, series.iter().filter_map(Value::as_f64).collect()),
                number => figures.set(name, number.as_f64()?),
            }
        }
        Some(Record { part, side, version, run, figures })
    }
}

/// Formats a number with at most three decimals, or none from 1,000 up.
fn short(number: f64) -> String {
    if number.abs() >= 1000.0 { format!("{number:.0}") } else { format!("{}", (number * 1000.0).round() / 1000.0) }
}

/// The saved and new records of one benchmark.
#[derive(Debug, Default)]
pub struct Results {
    pub(crate) records: Vec<Record>,
}

impl Results {
    /// Adds a record. A first run replaces all earlier records of its part and server.
    pub(crate) fn add(&mut self, new: Record) {
        self.records.retain(|old| new.run > 1 || (old.part, old.side) != (new.part, new.side));
        self.records.push(new);
    }

    /// Returns the runs of a part on one server.
    pub(crate) fn runs(&self, part: &str, side: Side) -> Vec<&Record> {
        self.records.iter().filter(|record| record.part == part && record.side == side).collect()
    }
}

/// Returns the median, or `None` if there are no numbers.
pub(crate) fn median(mut numbers: Vec<f64>) -> Option<f64> {
    numbers.sort_by(f64::total_cmp);
    let upper = *numbers.get(numbers.len() / 2)?;
    Some((numbers[(numbers.len() - 1) / 2] + upper) / 2.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(part: &'static str, side: Side, run: usize) -> Record {
        let mut figures = Figures::default();
        figures.set("ops_s", 0.25);
        figures.set_series("by_second", vec![1.0, 2.5]);
        Record { part, side, version: "1".to_owned(), run, figures }
    }

    #[test]
    fn a_record_round_trips_through_json() {
        let mut written = record("put", Side::Current, 3);
        assert_eq!(
            written.json(),
            r#"{"cell":"put","server":"ours","version":"1","run":3,"ops_s":0.25,"by_second":[1,2.5]}"#
        );
        written.figures.failure = Some("a \"quoted\" reason".to_owned());
        let read = Record::parse(&written.json(), &["get", "put"]).unwrap();
        assert_eq!((read.json(), read.figures), (written.json(), written.figures.clone()));
        assert!(Record::parse(&written.json(), &["get"]).is_none());
    }

    #[test]
    fn median_handles_odd_even_and_empty_inputs() {
        assert_eq!([vec![3.0, 1.0, 1e3], vec![3.0, 1.0], vec![]].map(median), [Some(3.0), Some(2.0), None]);
    }

    #[test]
    fn rerunning_a_part_replaces_only_its_own_records() {
        let (mut results, current) = (Results::default(), Side::Current);
        for (part, side, run) in [("a", current, 1), ("a", current, 2), ("a", Side::Peer, 1), ("b", current, 1)] {
            results.add(record(part, side, run));
        }
        assert_eq!(results.runs("a", current).len(), 2);
        results.add(record("a", current, 1));
        assert_eq!((results.runs("a", current).len(), results.records.len()), (1, 3));
    }
}
