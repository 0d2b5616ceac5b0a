//! Writes the server's software bill of materials (SBOM) in CycloneDX format, and its third-party license texts.

mod components;

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use serde_json::{Value, json};

use self::components::Component;
use crate::platform::Linux;
use crate::shell::{self, Result, at};

const USAGE: &str = "usage: cargo xtask notices [--static ARCHITECTURE] DIRECTORY VERSION [DPKG-DIRECTORY]";

/// Implements `cargo xtask notices`. With the package database of an image, the SBOM also lists the image's packages.
pub(crate) fn command(args: &[String]) -> Result {
    let (linux, args) = match args {
        [option, architecture, rest @ ..] if option == "--static" => (Some(Linux::named(architecture)?), rest),
        _ => (None, args),
    };
    let ([dir, version] | [dir, version, _]) = args else { return Err(USAGE.to_owned()) };
    let (dir, mut components) = (Path::new(dir), components::of_server(linux.as_ref())?);
    let write = |name: &str, text: &str| fs::write(dir.join(name), text).map_err(at(dir));
    write("THIRD-PARTY-LICENSES.txt", &licenses(&components))?;
    let rust = shell::sysroot()?.join("share/doc/rust/COPYRIGHT-library.html");
    write("RUST-LICENSES.html", &fs::read_to_string(&rust).map_err(at(&rust))?)?;
    if let Some(database) = args.get(2) {
        components::add_debian(&mut components, database)?;
    }
    write("cetera.cdx.json", &format!("{:#}\n", bill(&components, version)))
}

/// Returns the SBOM of the first component, which contains the others.
fn bill(components: &[Component], version: &str) -> Value {
    let mut listed: Vec<_> = components.iter().map(describe).collect();
    let mut server = listed.remove(0);
    (server["type"], server["version"]) = ("application".into(), version.into());
    let dependencies: Vec<_> = components.iter().map(|it| json!({"ref": it.id, "dependsOn": it.needs})).collect();
    json!({
        "bomFormat": "CycloneDX",
        "specVersion": "1.5",
        "version": 1,
        "metadata": {"component": server},
        "components": listed,
        "dependencies": dependencies,
    })
}

fn describe(component: &Component) -> Value {
    let Component { id, name, version, license, .. } = component;
    let mut value = json!({"type": "library", "bom-ref": id, "name": name, "version": version});
    if id.starts_with("pkg:") {
        value["purl"] = id.as_str().into();
    }
    if !license.is_empty() {
        value["licenses"] = json!([{"expression": license}]);
    }
    value
}

/// Returns each distinct license text, after the components that it covers.
fn licenses(components: &[Component]) -> String {
    let mut users: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for Component { name, version, license, texts, .. } in components {
        texts.iter().for_each(|text| users.entry(text).or_default().push(format!("{name} {version} ({license})")));
    }
    let mut sections: Vec<_> = users.into_iter().map(|(text, users)| (users.join("\n"), text)).collect();
    sections.sort();
    let rule = "=".repeat(80);
    let sections = sections.iter().map(|(users, text)| format!("\n{rule}\n{users}\n{rule}\n\n{text}\n"));
    let title = "Cetera includes the following software. RUST-LICENSES.html covers the Rust standard library.\n";
    title.to_owned() + &sections.collect::<String>()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_kind_of_component_is_listed_with_its_license() {
        let components = components::of_server(None).expect("the components");
        let (bill, text) = (bill(&components, "9.9.9"), licenses(&components));
        assert_eq!(bill["metadata"]["component"]["name"], "cetera");
        for name in ["tokio", "bech32", "age", "aws-lc", "mimalloc", "zstd", "preact", "diff", "k8s.io/api"] {
            assert!(text.contains(&format!("\n{name} ")), "{name} has no license text");
        }
        for library in ["aws/aws-lc", "microsoft/mimalloc", "facebook/zstd", "rust-lang/rust"] {
            assert!(bill.to_string().contains(&format!("\"pkg:github/{library}@")), "{library} is not listed");
        }
        assert!(!components.iter().any(|it| ["cetera-testbed", "vitest"].contains(&it.name.as_str())));
        let needed: std::collections::BTreeSet<_> = components.iter().flat_map(|it| &it.needs).collect();
        assert_eq!(needed, components[1..].iter().map(|it| &it.id).collect());
    }
}
