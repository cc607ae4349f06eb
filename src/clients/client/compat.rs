//! Deprecated items of earlier releases. Nothing in logbus uses them.

#![allow(missing_docs, deprecated)]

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
    #[deprecated(note = "use `describe_quorum`")]
    pub async fn ask_who_leads(
        &self,
        target: crate::Target<'_>,
    ) -> crate::Result<logbus_wire::messages::describe_quorum::DescribeQuorumResponse> {
        self.describe_quorum(target).await
    }

    #[deprecated(note = "use `prepare_describe_quorum`")]
    pub async fn prepare_to_ask(&self, target: crate::Target<'_>) -> crate::Result<()> {
        self.prepare_describe_quorum(target).await
    }

    #[deprecated(note = "use `prefer_broker`")]
    pub fn begin_with(&self, broker: &crate::Broker) {
        self.prefer_broker(broker)
    }
}

impl crate::security::Tls {
    #[deprecated(note = "use `inspect`")]
    pub async fn look_at(
        &self,
        address: &str,
        timeout: std::time::Duration,
    ) -> Result<crate::security::PeerInfo, crate::security::TlsFailure> {
        self.inspect(address, timeout).await
    }

    #[deprecated(note = "use `test_handshake`")]
    pub fn rehearse(
        &self,
        server: &std::sync::Arc<rustls::ServerConfig>,
    ) -> crate::Result<(), crate::security::TlsFailure> {
        self.test_handshake(server)
    }
}
