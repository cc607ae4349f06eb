//! The request handlers, with one module for each family of APIs.

pub use logbus_broker::api::*;

renamed!(mod dispatch = call);
renamed!(mod gate = pipeline);
renamed!(mod login = sasl);

pub mod api_versions {
    pub use logbus_broker::api::api_versions::*;

    renamed!(use served = logbus_broker::api::table::served);
}

pub mod call {
    pub use logbus_broker::api::call::*;

    renamed!(use Answer = Reply);
    renamed!(use Face = logbus_broker::runtime::security::origin::ListenerRole);
    renamed!(use Session = logbus_broker::api::pipeline::Session);

    #[deprecated(note = "use `respond_later`")]
    pub fn answer_later<R, F, Fut>(service: &Service, call: Call, request: R, handler: F) -> Dispatched
    where
        R: logbus_wire::schema::Request + Send + 'static,
        F: FnOnce(std::sync::Arc<logbus_broker::Broker>, Call, R) -> Fut + Send + 'static,
        Fut: std::future::Future<Output = R::Response> + Send + 'static,
    {
        respond_later(service, call, request, handler)
    }
}

pub mod on_behalf {
    pub use logbus_broker::api::on_behalf::*;

    renamed!(
        async fn bytes_of(chunk: logbus_broker::api::response::Chunk) -> std::io::Result<bytes::Bytes> = chunk_bytes
    );

    renamed!(
        async fn served(session: &mut logbus_broker::api::pipeline::Session, frame: bytes::Bytes)
            -> (logbus_broker::api::call::Reply, std::time::Duration) = dispatch_and_wait
    );
}

pub mod pipeline {
    pub use logbus_broker::api::pipeline::*;

    renamed!(type Worked = CompletedRequest);
}

pub mod sasl {
    pub use logbus_broker::api::sasl::*;

    renamed!(type Login = Authenticator);

    renamed!(fn by_certificate(
        broker: &logbus_broker::Broker,
        listener: &std::sync::Arc<str>,
        peer: std::net::SocketAddr,
        outcome: Result<&logbus_model::Principal, &str>,
    ) = audit_certificate_authentication);
}
