//! Renders a member's conditions.

use std::fmt::Write as _;

use cetera_node::conditions::{Condition, Conditions, Scope};

const NAME: &str = "cetera_condition";

pub(crate) fn render(out: &mut String, conditions: Conditions) {
    let _ = writeln!(
        out,
        "# HELP {NAME} Whether this member has the condition. 1 if so, 0 otherwise.\n# TYPE {NAME} gauge"
    );
    for condition in Condition::ALL.iter().filter(|it| it.row().scope != Scope::Cluster) {
        let (code, severity) = (condition.code(), condition.row().severity.name());
        let _ = writeln!(
            out,
            "{NAME}{{code=\"{code}\",severity=\"{severity}\"}} {}",
            u8::from(conditions.contains(*condition))
        );
    }
}
