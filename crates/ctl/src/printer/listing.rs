//! Prints a list of any length as it is read. Only a table is held in memory, because its widths depend on every row.

use super::json::message;
use super::json::writer::{Object, object};
use super::{Format, table};
use cetera_args::exit::{BAD_FEATURE, Exit};
use cetera_proto::etcdserverpb::ResponseHeader;
use std::io::{BufWriter, Stdout, Write as _};

/// An item of a [`Listing`], in each format.
pub(crate) trait Row {
    /// The name of the list in JSON.
    const FIELD: &str;
    const TITLES: &[&str];

    fn line(&self, hex: bool) -> String;
    fn cells(&self, hex: bool) -> Vec<String>;
    fn json(&self, object: &mut Object);
}

pub(crate) struct Listing<R> {
    format: Format,
    out: BufWriter<Stdout>,
    table: Vec<R>,
    pub(crate) count: u64,
}

impl<R: Row> Listing<R> {
    pub(crate) fn new(format: Format) -> Result<Listing<R>, Exit> {
        if matches!(format, Format::Fields { .. } | Format::Protobuf) {
            return Err(Exit::new(BAD_FEATURE, "unsupported output format; use simple, json or table"));
        }
        Ok(Listing { format, out: BufWriter::new(std::io::stdout()), table: Vec::new(), count: 0 })
    }

    pub(crate) fn push(&mut self, row: R) -> Result<(), Exit> {
        match self.format {
            Format::Simple { hex } => writeln!(self.out, "{}", row.line(hex))?,
            Format::Table { .. } => self.table.push(row),
            _ if self.count == 0 => write!(self.out, "{{\"{}\":[{}", R::FIELD, object(|o| row.json(o)))?,
            _ => write!(self.out, ",{}", object(|o| row.json(o)))?,
        }
        self.count += 1;
        Ok(())
    }

    /// Ends the list. In JSON, the header and the fields that `fill` adds follow it.
    pub(crate) fn finish(mut self, header: Option<ResponseHeader>, fill: impl FnOnce(&mut Object)) -> Result<(), Exit> {
        match self.format {
            Format::Simple { .. } => {}
            Format::Table { hex } => {
                self.out.write_all(&table::of_text(R::TITLES, self.table.iter().map(|row| row.cells(hex))))?;
            }
            _ => {
                if self.count == 0 {
                    write!(self.out, "{{\"{}\":[", R::FIELD)?;
                }
                writeln!(self.out, "],{}", &message::response(&Some(header.unwrap_or_default()), fill)[1..])?;
            }
        }
        Ok(self.out.flush()?)
    }
}
