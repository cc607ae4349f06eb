//! Deprecated items of earlier releases. Nothing in logbus uses them.

#![allow(missing_docs, deprecated)]

use logbus_model::renamed;

pub(crate) mod root {
    #[deprecated(note = "use `BrokerConnector`")]
    pub use crate::BrokerConnector as Reach;

    #[deprecated(note = "use `BoxFuture`")]
    pub use crate::BoxFuture as Work;

    #[deprecated(note = "use `describe_quorum_request`")]
    pub fn who_leads() -> logbus_wire::messages::describe_quorum::DescribeQuorumRequest {
        crate::describe_quorum_request()
    }
}

pub(crate) mod scripted {
    #[deprecated(note = "use `MockRequest`")]
    pub type Asked = crate::scripted::MockRequest;
}

pub(crate) mod security {
    #[deprecated(note = "use `PeerInfo`")]
    pub type Shown = crate::security::PeerInfo;

    #[deprecated(note = "use `format_time`")]
    pub fn moment(seconds: i64) -> String {
        logbus_credentials::format_time(seconds)
    }
}

impl crate::Cluster {
    renamed!(
        async fn ask_who_leads(self: &Self, target: crate::Target<'_>)
            -> crate::Result<logbus_wire::messages::describe_quorum::DescribeQuorumResponse> = Self::describe_quorum
    );

    renamed!(
        async fn prepare_to_ask(self: &Self, target: crate::Target<'_>)
            -> crate::Result<()> = Self::prepare_describe_quorum
    );

    renamed!(fn begin_with(self: &Self, broker: &crate::Broker) = Self::prefer_broker);
}

impl crate::security::Tls {
    renamed!(
        async fn look_at(self: &Self, address: &str, timeout: std::time::Duration)
            -> Result<crate::security::PeerInfo, crate::security::TlsFailure> = Self::inspect
    );

    renamed!(
        fn rehearse(self: &Self, server: &std::sync::Arc<rustls::ServerConfig>)
            -> crate::Result<(), crate::security::TlsFailure> = Self::test_handshake
    );
}
