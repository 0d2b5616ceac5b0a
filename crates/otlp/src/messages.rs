//! Provides OTLP's messages, which are generated from the OpenTelemetry Authors' definitions in `proto/`.

pub use self::generated::collector::trace::v1::*;
pub use self::generated::common::v1::{any_value::Value, *};
pub use self::generated::resource::v1::*;
pub use self::generated::trace::v1::*;

pub fn text(key: &str, value: impl Into<String>) -> KeyValue {
    attribute(key, Value::StringValue(value.into()))
}

pub fn int(key: &str, value: i64) -> KeyValue {
    attribute(key, Value::IntValue(value))
}

pub fn boolean(key: &str, value: bool) -> KeyValue {
    attribute(key, Value::BoolValue(value))
}

fn attribute(key: &str, value: Value) -> KeyValue {
    KeyValue { key: key.to_owned(), value: Some(AnyValue { value: Some(value) }) }
}

#[allow(clippy::all, unused_qualifications)]
mod generated {
    macro_rules! package {
        ($name:ident, $file:literal) => {
            pub(crate) mod $name {
                pub(crate) mod v1 {
                    include!(concat!("../generated/opentelemetry.proto.", $file, ".v1.rs"));
                }
            }
        };
    }

    package!(common, "common");
    package!(resource, "resource");
    package!(trace, "trace");
    pub(crate) mod collector {
        package!(trace, "collector.trace");
    }
}
