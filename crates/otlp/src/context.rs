//! Parses the `traceparent` and `tracestate` headers by the rules of OpenTelemetry's Go SDK, which etcd uses.

/// The flag of a trace that is being recorded.
pub const SAMPLED: u8 = 1;
/// [`SAMPLED`], and the flag of a random trace ID.
const KNOWN_FLAGS: u8 = 3;
const STATE_MEMBERS_MAX: usize = 32;
/// Every span repeats the state, so it is cut to twice the length that W3C asks a system to keep.
pub const STATE_BYTES_MAX: usize = 1_024;

/// The caller's span.
#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub struct Parent {
    pub trace_id: u128,
    pub span_id: u64,
    pub flags: u8,
}

impl Parent {
    /// Parses `traceparent`. Returns `None` if it is malformed.
    pub fn parse(header: &[u8]) -> Option<Parent> {
        let mut rest = header;
        let mut next = |len| {
            let (digits, after) = rest.split_at_checked(len)?;
            rest = if after.is_empty() { after } else { after.strip_prefix(b"-")? };
            hexadecimal(digits)
        };
        let (version, trace_id, span_id, flags) = (next(2)?, next(32)?, next(16)? as u64, next(2)? as u8);
        // Later versions may add fields and flags.
        let is_valid = if version == 0 { rest.is_empty() && flags <= KNOWN_FLAGS } else { version != 0xff };
        (is_valid && trace_id != 0 && span_id != 0).then_some(Parent { trace_id, span_id, flags: flags & KNOWN_FLAGS })
    }
}

/// Returns the members of `tracestate` without whitespace, or an empty string if the header is malformed.
pub fn parse_state(header: &[u8]) -> String {
    let members = str::from_utf8(header).unwrap_or_default().split(',').filter(|member| !member.is_empty());
    let (mut keys, mut state) = (Vec::new(), String::new());
    for member in members.map(|member| member.trim_matches([' ', '\t'])) {
        let (key, value) = member.split_once('=').unwrap_or_default();
        if !is_key(key) || !is_value(value) || keys.contains(&key) || keys.len() == STATE_MEMBERS_MAX {
            return String::new();
        }
        keys.push(key);
        if state.len() + member.len() < STATE_BYTES_MAX {
            state.extend([if state.is_empty() { "" } else { "," }, member]);
        }
    }
    state
}

/// Parses lowercase digits. Their classes are random, so the loop avoids branching on them.
fn hexadecimal(digits: &[u8]) -> Option<u128> {
    let (mut number, mut is_valid) = (0, true);
    for digit in digits {
        is_valid &= (digit.wrapping_sub(b'0') < 10) | (digit.wrapping_sub(b'a') < 6);
        number = (number << 4) | u128::from((digit & 15) + 9 * (digit >> 6));
    }
    is_valid.then_some(number)
}

fn is_key(key: &str) -> bool {
    let is_part = |part: &str, len_max, may_start: fn(&u8) -> bool| {
        part.len() <= len_max
            && part.as_bytes().first().is_some_and(may_start)
            && part.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'_' | b'-' | b'*' | b'/'))
    };
    match key.split_once('@') {
        Some((tenant, system)) => {
            is_part(tenant, 241, u8::is_ascii_alphanumeric) && is_part(system, 14, u8::is_ascii_lowercase)
        }
        None => is_part(key, 256, u8::is_ascii_lowercase),
    }
}

fn is_value(value: &str) -> bool {
    (1..=256).contains(&value.len()) && value.bytes().all(|byte| matches!(byte, b' '..=b'~') && byte != b'=')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_malformed_parent_is_ignored() {
        let parse = |pattern: &str| {
            let header = pattern.replace('T', &format!("{:032x}", 0x9af)).replace('Z', &"0".repeat(16));
            Parent::parse(header.replace('S', &"f".repeat(16)).as_bytes())
        };
        for (header, flags) in [("00-T-S-00", 0), ("00-T-S-01", 1), ("00-T-S-03-", 3), ("01-T-S-09-more", 1)] {
            assert_eq!(parse(header), Some(Parent { trace_id: 0x9af, span_id: u64::MAX, flags }), "{header}");
        }
        let malformed =
            " 00-T-S 00-T-S-1 00-T-S-09 00-T-S-01-x ff-T-S-01 0A-T-S-01 é-T-S-01 00-ZZ-S-01 00-T-Z-01 00TS01";
        malformed.split(' ').for_each(|header| assert_eq!(parse(header), None, "{header}"));
    }

    #[test]
    fn the_state_is_validated_and_bounded() {
        assert_eq!(parse_state(b"a=1 ,,\t2b@c= x"), "a=1,2b@c= x");
        let members = |count, len| (0..count).map(|at| format!("k{at}={:len$}", 1)).collect::<Vec<_>>().join(",");
        for header in ["a", "a=", "A=1", "1a=1", "a=1,a=2", "a=1=2", "a=1, ", "a=é", &members(33, 1), &members(1, 257)]
        {
            assert_eq!(parse_state(header.as_bytes()), "", "{header}");
        }
        assert_eq!(parse_state(members(32, 256).as_bytes()), members(3, 256));
    }
}
