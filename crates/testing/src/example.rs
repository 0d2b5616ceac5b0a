//! Provides the hidden setup code for the doctests in `cetera-etcd`.

/// Runs an example with a client connected to a new server: `example! { |client| client.put("a", "b").await?; }`.
#[doc(hidden)]
#[macro_export]
macro_rules! example {
    (|$client:ident| $($example:tt)*) => {
        #[::tokio::main(flavor = "current_thread")]
        async fn example() -> ::std::result::Result<(), ::std::boxed::Box<dyn ::std::error::Error>> {
            let server = $crate::Server::start()?;
            let $client = ::cetera_etcd::Client::new(server.endpoint())?;
            $($example)*
            Ok(())
        }
        example().expect("the example runs")
    };
}
