//! Websites and floating addresses.

objects! {
    pub struct Site {
        #[serde(rename = "URL")]
        url: String,
        #[serde(rename = "ServiceID")]
        service_id: String,
        service: String,
        /// `ok`, `warning`, `broken` or `stopped`.
        state: String,
        answers: bool,
        allow: String,
        /// The authority of its certificate.
        issuer: Option<String>,
        expires_at: Option<String>,
        troubles: Vec<String>,
    }

    pub struct FloatingAddress {
        address: String,
        zone: String,
        /// The names of nodes.
        holders: Vec<String>,
        standby: Vec<String>,
        trouble: Option<String>,
        is_offline: bool,
    }
}
