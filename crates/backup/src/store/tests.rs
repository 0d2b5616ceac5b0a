//! Tests the stores. Every endpoint is on loopback, and no test reads the real environment.

mod contract;
mod directory;
pub(super) mod mock;
mod providers;
mod s3;
mod tls;

use super::*;

fn client(url: &str, access: Access, variables: &[(&str, &str)], timeout: Duration) -> Result<Client, String> {
    let variable = |name: &str| variables.iter().find(|(key, _)| *key == name).map(|(_, value)| (*value).to_owned());
    Client::new(&Location::parse(url)?, access, &variable, timeout)
}

fn read(store: &dyn Store, path: &str) -> Result<Vec<u8>, StoreError> {
    let mut data = Vec::new();
    store.read(path)?.read_to_end(&mut data).map_err(|error| error.downcast::<StoreError>().unwrap())?;
    Ok(data)
}

fn paths(store: &dyn Store, dir: &str, after: Option<&str>) -> Vec<String> {
    store.list(dir, after).unwrap().into_iter().map(|object| object.path).collect()
}

#[track_caller]
fn assert_fails<T>(result: Result<T, StoreError>, kind: StoreErrorKind, cause: &str) -> String {
    let error = result.err().expect("the call fails");
    assert!(error.kind == kind && error.message.contains(cause), "{error:?}");
    error.message
}
