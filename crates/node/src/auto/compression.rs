//! Describes how well members compress, or why they have not started.

use cetera_storage::compression::{Compression, Part, Totals};

/// The parts in the order of [`CompressionReport::input`], with their descriptions.
const PARTS: [(Part, &str); 3] =
    [(Part::Store, "in the store"), (Part::Wal, "in the write-ahead log"), (Part::Peers, "to other members")];
/// A ratio of fewer bytes would describe only the small entries that a member writes at startup.
const INPUT_BYTES_MIN: u64 = 8 << 10;

#[derive(Clone, Eq, PartialEq, prost::Message)]
pub struct CompressionReport {
    #[prost(bool, tag = "1")]
    pub is_requested: bool,
    #[prost(bool, tag = "2")]
    pub is_active: bool,
    /// The bytes before and after compression, for the store, the write-ahead log and peer traffic.
    #[prost(uint64, repeated, tag = "3")]
    pub input: Vec<u64>,
    #[prost(uint64, repeated, tag = "4")]
    pub output: Vec<u64>,
    /// Whether the cluster's feature level allows compression.
    #[prost(bool, tag = "5")]
    pub is_allowed: bool,
}

impl CompressionReport {
    pub(crate) fn of(compression: &Compression, is_allowed: bool) -> Self {
        let totals = PARTS.iter().map(|(part, _)| compression.totals(*part));
        let (input, output) = totals.map(|totals| (totals.input, totals.output)).unzip();
        Self { is_requested: compression.is_requested(), is_active: compression.is_active(), input, output, is_allowed }
    }

    pub(super) fn describe_ratios(&self, name: &str) -> String {
        let totals = self.input.iter().zip(&self.output).map(|(&input, &output)| Totals { input, output });
        let ratios = totals
            .zip(PARTS)
            .filter(|(totals, _)| totals.input >= INPUT_BYTES_MIN)
            .filter_map(|(totals, (_, part))| Some(format!("{:.1}:1 {part}", totals.ratio()?)));
        match ratios.collect::<Vec<_>>().join(", ").as_str() {
            "" => format!("{name} has compression on, and no ratio to report yet."),
            ratios => format!("{name} has compression on. Its ratios since it started are {ratios}."),
        }
    }
}
