//! Collects the properties of one server's streams, and checks them against etcd's.

use std::collections::BTreeMap;
use std::fmt;

/// The way in which a client reaches the cluster. The JSON gateway and the proxy lead to the follower.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub(super) enum Route {
    Leader,
    Follower,
    Json,
    Replica,
    Proxy,
}

/// An intentional difference. Both servers must have exactly the stated value.
pub(super) struct Difference {
    pub(super) contract: &'static str,
    pub(super) property: &'static str,
    pub(super) routes: &'static [Route],
    pub(super) etcd: &'static str,
    pub(super) cetera: &'static str,
}

/// The value of each property on each route.
#[derive(Default)]
pub(super) struct Shape(BTreeMap<String, BTreeMap<Route, String>>);

impl Shape {
    pub(super) fn record(&mut self, scenario: &str, property: &str, route: Route, value: impl ToString) {
        let earlier = self.0.entry(format!("{scenario}: {property}")).or_default().insert(route, value.to_string());
        assert!(earlier.is_none(), "{scenario}: {property} was recorded twice");
    }

    pub(super) fn count(&self) -> usize {
        self.0.values().map(BTreeMap::len).sum()
    }

    /// Describes each unexpected or missing value. A replica and the proxy must behave like etcd's follower.
    pub(super) fn check(&self, reference: &Shape, differences: &[Difference]) -> Vec<String> {
        let mut cases: BTreeMap<_, _> = self.keys().chain(reference.keys()).map(|key| (key, None)).collect();
        for difference in differences {
            cases.extend(difference.routes.iter().map(|route| ((difference.property, *route), Some(difference))));
        }
        let failures = cases.into_iter().filter_map(|((property, route), difference)| {
            let counterpart = if matches!(route, Route::Replica | Route::Proxy) { Route::Follower } else { route };
            let (etcd, server) = (reference.get(property, counterpart), self.get(property, route));
            let found = format!("{property} ({route:?})\n  etcd:   {etcd}\n  server: {server}");
            match difference {
                None => (etcd != server).then_some(found),
                Some(it) => ((etcd, server) != (it.etcd, it.cetera))
                    .then(|| format!("{found}\n  {} expects {:?} and {:?}", it.contract, it.etcd, it.cetera)),
            }
        });
        failures.collect()
    }

    fn keys(&self) -> impl Iterator<Item = (&str, Route)> {
        self.0.iter().flat_map(|(property, values)| values.keys().map(|route| (property.as_str(), *route)))
    }

    fn get(&self, property: &str, route: Route) -> &str {
        self.0.get(property).and_then(|values| values.get(&route)).map_or("not recorded", String::as_str)
    }
}

impl fmt::Display for Shape {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (property, values) in &self.0 {
            let mut routes = BTreeMap::<_, Vec<_>>::new();
            values.iter().for_each(|(route, value)| routes.entry(value).or_default().push(route));
            routes.iter().try_for_each(|(value, routes)| writeln!(out, "{property} = {value} {routes:?}"))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::Route::{Follower, Proxy};
    use super::*;

    fn shape(values: &[(Route, &str)]) -> Shape {
        let mut shape = Shape::default();
        values.iter().for_each(|(route, value)| shape.record("idle", "end", *route, value));
        shape
    }

    #[test]
    fn a_difference_must_be_listed_and_must_occur() {
        let listed = [Difference { contract: "W-7", property: "idle: end", routes: &[Proxy], etcd: "a", cetera: "b" }];
        let etcd = shape(&[(Follower, "a")]);
        let failures = |values| [&[][..], &listed].map(|differences| shape(values).check(&etcd, differences).len());
        assert_eq!(failures(&[(Follower, "a"), (Proxy, "a")]), [0, 1]);
        assert_eq!(failures(&[(Follower, "a"), (Proxy, "b")]), [1, 0]);
        assert_eq!(failures(&[(Follower, "b"), (Proxy, "c")]), [2, 2]);
        assert_eq!(failures(&[]), [1, 2]);
    }
}
