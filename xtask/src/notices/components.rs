//! Lists everything that the server contains: crates, their C libraries, Rust's own library and the console's packages.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;

use crate::platform::{self, Linux};
use crate::shell::{self, Result, at};

#[derive(Default)]
pub(super) struct Component {
    /// A package URL, or the name of one of this project's crates, which are in no registry.
    pub(super) id: String,
    pub(super) name: String,
    pub(super) version: String,
    /// An SPDX expression, or an empty string if the component does not declare one.
    pub(super) license: String,
    pub(super) texts: BTreeSet<String>,
    /// The IDs of the direct dependencies.
    pub(super) needs: BTreeSet<String>,
}

/// The crates that contain a C library, with its repository on GitHub and the header that has its version.
const C_LIBRARIES: [(&str, &str, &str); 3] = [
    ("aws-lc-sys", "aws/aws-lc", "aws-lc/include/openssl/base.h"),
    ("libmimalloc-sys", "microsoft/mimalloc", "mimalloc/include/mimalloc.h"),
    ("zstd-sys", "facebook/zstd", "zstd/lib/zstd.h"),
];
/// The crates that declare a native library, but contain none.
const WRAPPERS: [&str; 1] = ["aws-lc-rs"];

/// Returns the server, followed by its components. With `linux`, it is the static server for that architecture.
pub(super) fn of_server(linux: Option<&Linux>) -> Result<Vec<Component>> {
    let mut components = crates(&linux.map_or_else(platform::host, |linux| Ok(linux.target()))?)?;
    if let Some(linux) = linux {
        let texts = [read("/usr/share/doc/libc6/copyright")?, read("/usr/share/common-licenses/LGPL-2.1")?];
        add(&mut components, 0, new("deb/debian", "glibc", &linux.glibc_version()?, "LGPL-2.1-or-later", texts));
    }
    let rustc = shell::output(Command::new("rustc").arg("--version"))?;
    let version = rustc.split(' ').nth(1).unwrap_or_default();
    add(&mut components, 0, new("github", "rust-lang/rust", version, "MIT OR Apache-2.0", []));

    // The console's build records the packages in its bundle.
    for package in json(&read("console/licenses.json")?)?.as_array().into_iter().flatten() {
        let [name, version, license, text] = ["name", "version", "identifier", "text"].map(|key| field(package, key));
        if text.is_empty() {
            return Err(format!("console/licenses.json has no license text for {name}"));
        }
        add(&mut components, 0, new("npm", name, version, license, [text.to_owned()]));
    }
    let schema = json(&read("console/public/kubernetes.json")?)?;
    let credit = field(&schema, "source");
    let version = credit.split(' ').find(|word| word.starts_with("v0.")).ok_or("the schema names no version")?;
    for name in ["k8s.io/api", "k8s.io/apimachinery"] {
        let text = format!("{credit}\n\n{}", read("LICENSE")?);
        add(&mut components, 0, new("golang", name, version.trim_end_matches('.'), "Apache-2.0", [text]));
    }
    Ok(components)
}

/// Adds the packages in a copy of `/var/lib/dpkg`. Their license texts are in the image's `/usr/share/doc`.
pub(super) fn add_debian(components: &mut Vec<Component>, database: &str) -> Result {
    let mut query = Command::new("dpkg-query");
    query.arg(format!("--admindir={database}")).args(["--show", "--showformat=${Package} ${Version}\n"]);
    for (name, version) in shell::output(&mut query)?.lines().filter_map(|line| line.split_once(' ')) {
        add(components, 0, new("deb/debian", name, version, "", []));
    }
    Ok(())
}

fn new(kind: &str, path: &str, version: &str, license: &str, texts: impl IntoIterator<Item = String>) -> Component {
    let encode = |text: &str| text.replace('@', "%40").replace('+', "%2B");
    let name = if kind == "github" { path.rsplit('/').next().unwrap_or(path) } else { path };
    Component {
        id: format!("pkg:{kind}/{}@{}", encode(path), encode(version)),
        name: name.to_owned(),
        version: version.to_owned(),
        license: license.replace('/', " OR "),
        texts: texts.into_iter().map(|text| text.replace("\r\n", "\n").trim_matches('\n').to_owned()).collect(),
        needs: BTreeSet::new(),
    }
}

fn add(components: &mut Vec<Component>, parent: usize, component: Component) {
    components[parent].needs.insert(component.id.clone());
    components.push(component);
}

/// Returns the crates of a default build for a target, with their C libraries.
fn crates(target: &str) -> Result<Vec<Component>> {
    let cargo = |args: &[&str]| {
        shell::output(Command::new(env!("CARGO")).current_dir(shell::root()).args(args).args(["--locked", "--quiet"]))
    };
    // Only `cargo tree` resolves the features of a single package, and only `cargo metadata` locates the sources.
    let tree =
        cargo(&["tree", "--package=cetera", "--edges=normal", "--prefix=depth", "--format= {p}", "--target", target])?;
    let metadata = json(&cargo(&["metadata", "--format-version=1", "--filter-platform", target])?)?;
    let packages = metadata["packages"].as_array().into_iter().flatten();
    let packages: BTreeMap<_, _> = packages.map(|it| ((field(it, "name"), field(it, "version")), it)).collect();

    let (mut components, mut indexes, mut ancestors) = (Vec::<Component>::new(), BTreeMap::new(), Vec::<usize>::new());
    for line in tree.lines() {
        let unexpected = || format!("unexpected output from cargo tree: {line}");
        let [depth, name, version, ..] = line.split(' ').collect::<Vec<_>>()[..] else { return Err(unexpected()) };
        let key = (name, version.trim_start_matches('v'));
        let index = *indexes.entry(key).or_insert(components.len());
        if index == components.len() {
            add_crate(&mut components, packages.get(&key).ok_or_else(unexpected)?)?;
        }
        ancestors.truncate(depth.parse().map_err(|_| unexpected())?);
        if let Some(&parent) = ancestors.last() {
            let id = components[index].id.clone();
            components[parent].needs.insert(id);
        }
        ancestors.push(index);
    }
    Ok(components)
}

fn add_crate(components: &mut Vec<Component>, package: &Value) -> Result {
    let [name, version, license] = ["name", "version", "license"].map(|key| field(package, key));
    if package["source"].is_null() {
        components.push(Component { id: name.to_owned(), ..new("cargo", name, version, license, []) });
        return Ok(());
    }
    let dir = PathBuf::from(field(package, "manifest_path")).with_file_name("");
    let mut texts = license_files(&dir)?;
    // Some crates omit their license file. Apache 2.0 is the same text for every licensor.
    if texts.is_empty() && license.contains("Apache-2.0") && !license.contains(" AND ") {
        texts.push(read("LICENSE")?);
    } else if texts.is_empty() {
        let text = read(format!("packaging/licenses/{name}.txt"));
        texts.push(text.map_err(|error| format!("{name} has no license file; copy its license to {error}"))?);
    }
    components.push(new("cargo", name, version, license, texts));

    if let Some((_, repository, header)) = C_LIBRARIES.iter().find(|(owner, ..)| *owner == name) {
        let version = c_version(&read(dir.join(header))?).ok_or_else(|| format!("{name}: {header} has no version"))?;
        let sources = dir.join(header.split('/').next().unwrap_or_default());
        let (owner, library) =
            (components.len() - 1, new("github", repository, &version, license, license_files(&sources)?));
        add(components, owner, library);
    } else if !package["links"].is_null() && !WRAPPERS.contains(&name) {
        return Err(format!("{name} links a native library; add it to C_LIBRARIES or WRAPPERS in {}", file!()));
    }
    Ok(())
}

/// Returns the tag of the C library with this header.
fn c_version(header: &str) -> Option<String> {
    let define = |name: &str| {
        let rest = header.lines().find_map(|line| line.strip_prefix("#define ")?.strip_prefix(name))?;
        rest.split_whitespace().next().map(|value| value.trim_matches('"'))
    };
    if let Some(version) = define("AWSLC_VERSION_NUMBER_STRING") {
        return Some(format!("v{version}"));
    }
    if let Some(number) = define("MI_MALLOC_VERSION").and_then(|text| text.parse::<u32>().ok()) {
        return Some(format!("v{}.{}.{}", number / 10_000, number / 100 % 100, number % 100));
    }
    let [major, minor, patch] = ["ZSTD_VERSION_MAJOR", "ZSTD_VERSION_MINOR", "ZSTD_VERSION_RELEASE"].map(define);
    Some(format!("v{}.{}.{}", major?, minor?, patch?))
}

/// Returns the contents of the license files in a directory and its subdirectories.
fn license_files(dir: &Path) -> Result<Vec<String>> {
    let mut texts = Vec::new();
    for entry in fs::read_dir(dir).map_err(at(dir))? {
        let entry = entry.map_err(at(dir))?;
        let (path, name) = (entry.path(), entry.file_name().to_string_lossy().to_uppercase());
        let is_license = ["LICENSE", "LICENCE", "UNLICENSE", "COPYING", "COPYRIGHT", "NOTICE"];
        if path.is_dir() {
            texts.extend(license_files(&path)?);
        } else if is_license.iter().any(|start| name.starts_with(start)) && !name.ends_with(".RS") {
            texts.push(read(path)?);
        }
    }
    Ok(texts)
}

fn field<'a>(object: &'a Value, key: &str) -> &'a str {
    object[key].as_str().unwrap_or_default()
}

fn json(text: &str) -> Result<Value> {
    serde_json::from_str(text).map_err(|error| error.to_string())
}

/// Reads a file. A relative path starts at the repository's root.
fn read(path: impl AsRef<Path>) -> Result<String> {
    let path = shell::root().join(path);
    Ok(String::from_utf8_lossy(&fs::read(&path).map_err(at(&path))?).into_owned())
}
