//! Prints a file's properties in each output format.

use cetera_args::exit::{BAD_FEATURE, Exit};
use cetera_args::table_text;
use cetera_args::{Invocation, print};

pub(crate) struct Fact {
    /// The names in `table`, `fields` and `json` output.
    pub(crate) names: [&'static str; 3],
    /// The human-readable and machine-readable values.
    pub(crate) values: [String; 2],
    /// Whether JSON quotes the value.
    pub(crate) is_text: bool,
}

impl Fact {
    pub(crate) fn new(names: [&'static str; 3], value: impl ToString) -> Fact {
        Fact { names, values: [value.to_string(), value.to_string()], is_text: false }
    }
}

/// Prints `facts` in the format that `-w` selects.
pub(crate) fn facts(invocation: &Invocation, facts: &[Fact]) -> Result<(), Exit> {
    print(text(invocation, facts)?.as_bytes())
}

pub(crate) fn text(invocation: &Invocation, facts: &[Fact]) -> Result<String, Exit> {
    let shown = || facts.iter().map(|fact| fact.values[0].clone()).collect::<Vec<_>>();
    Ok(match invocation.flags.text("write-out") {
        "simple" => shown().join(", ") + "\n",
        "table" => table_text(&facts.iter().map(|fact| fact.names[0]).collect::<Vec<_>>(), &[shown()]),
        "fields" => facts.iter().map(|fact| format!("\"{}\" : {}\n", fact.names[1], fact.values[1])).collect(),
        "json" => {
            let quote = |fact: &Fact| if fact.is_text { "\"" } else { "" };
            let field = |fact: &Fact| format!("\"{}\":{1}{2}{1}", fact.names[2], quote(fact), fact.values[1]);
            format!("{{{}}}\n", facts.iter().map(field).collect::<Vec<_>>().join(","))
        }
        "protobuf" => return Err(Exit::new(BAD_FEATURE, "protobuf not supported as output format")),
        _ => return Err(Exit::new(BAD_FEATURE, "unsupported output format")),
    })
}
