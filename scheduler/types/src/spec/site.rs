//! The websites that a service answers: their host names and paths, and who certifies the names.

use super::{ServiceSpec, SpecError};

/// The ports on which websites are served, unless a service publishes them.
pub const SITE_PORTS: [u16; 2] = [80, 443];

/// The maximum length of a host name, and of one of its parts between the dots. DNS has the same limits.
const NAME_BYTES_MAX: usize = 253;
const PART_BYTES_MAX: usize = 63;
/// The maximum number of sites of one service.
const SITES_MAX: usize = 100;
/// The last parts of names that exist only at home or in an office. No public authority certifies them.
pub const PRIVATE_ENDS: [&str; 9] = [
    "home.arpa",
    "home",
    "internal",
    "intranet",
    "lan",
    "local",
    "localdomain",
    "localhost",
    "test",
];

/// A place on the web at which a service answers.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Site {
    /// The host name, in small letters. If its first part is `*`, that stands for any one part.
    pub host: String,
    /// The service answers this path and all paths below it. `/` means all paths. No other path ends with a slash.
    pub path: String,
}

impl Site {
    /// Reads `HOST` or `HOST/PATH`.
    ///
    /// # Errors
    /// What is wrong with the text.
    pub fn parse(text: &str) -> Result<Self, &'static str> {
        let text = text.trim();
        let (host, path) = text.split_at(text.find('/').unwrap_or(text.len()));
        let is_visible = |byte: u8| byte.is_ascii_graphic() && !b"?#".contains(&byte);
        if !path.bytes().all(is_visible) {
            return Err("a path can't contain spaces, ? or #");
        }
        let path = match path.trim_end_matches('/') {
            "" => "/",
            path => path,
        };
        Ok(Self {
            host: host_name(host)?,
            path: path.to_owned(),
        })
    }
}

/// Checks a host name, and returns it in small letters.
fn host_name(text: &str) -> Result<String, &'static str> {
    let is_fine = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-';
    let is_part = |part: &str| {
        let has_length = (1..=PART_BYTES_MAX).contains(&part.len());
        has_length && part.bytes().all(is_fine) && !part.starts_with('-') && !part.ends_with('-')
    };
    if text.contains(':') {
        return Err("write only the host name, without http:// and without a port");
    }
    let fixed = text.strip_prefix("*.").filter(|rest| rest.contains('.'));
    let fixed = fixed.unwrap_or(text);
    if fixed.contains('*') {
        return Err("a wildcard must come first, before two or more parts, as in *.home.lan");
    }
    if text.len() > NAME_BYTES_MAX || !fixed.split('.').all(is_part) {
        return Err("it must be a host name such as blog.example.org");
    }
    let last = text.rsplit('.').next().unwrap_or_default();
    if last.bytes().all(|byte| byte.is_ascii_digit()) {
        return Err("it must be a host name, not an address");
    }
    Ok(text.to_ascii_lowercase())
}

/// Whether a public authority can certify a host name. A name without a dot, or one such as `nas.lan`, exists only on a
/// private network.
#[must_use]
pub fn is_public_name(host: &str) -> bool {
    let is_below = |end: &str| {
        let rest = host.strip_suffix(end);
        rest.is_some_and(|rest| rest.is_empty() || rest.ends_with('.'))
    };
    host.contains('.') && !PRIVATE_ENDS.iter().any(|end| is_below(end))
}

impl ServiceSpec {
    /// The label for Compose's `x-shoal.host`: sites as [`Site::parse`] reads them, separated by commas.
    pub const HOST_LABEL: &'static str = "shoal.host";
    /// The label for Compose's `x-shoal.port`: the port on which the service's tasks answer its sites.
    pub const PORT_LABEL: &'static str = "shoal.port";
    /// The label for Compose's `x-shoal.certificate`: the secret with the certificate of the service's sites.
    pub const CERTIFICATE_LABEL: &'static str = "shoal.certificate";
    /// The label for Compose's `x-shoal.acme`: the directory of the ACME server that certifies the service's sites.
    pub const ACME_LABEL: &'static str = "shoal.acme";

    /// The label for Compose's `x-shoal.dns`: the secret with the keys for the DNS provider of the service's sites.
    pub const DNS_LABEL: &'static str = "shoal.dns";

    /// The name of the secret with which managers prove the sites' names by DNS. `None`: they are proved over HTTP.
    #[must_use]
    pub fn dns_secret(&self) -> Option<&str> {
        let name = self.labels.get(Self::DNS_LABEL);
        name.map(String::as_str).filter(|name| !name.is_empty())
    }

    /// The names of the secrets that the sites need.
    pub fn site_secrets(&self) -> impl Iterator<Item = &str> {
        self.certificate().into_iter().chain(self.dns_secret())
    }

    /// The sites that the service answers.
    #[must_use]
    pub fn sites(&self) -> Vec<Site> {
        let sites = self.site_texts().filter_map(|text| Site::parse(text).ok());
        sites.take(SITES_MAX).collect()
    }

    /// The port on which the tasks answer the sites. `None`: the spec doesn't say.
    #[must_use]
    pub fn site_port(&self) -> Option<u16> {
        let port = self.labels.get(Self::PORT_LABEL)?.parse().ok();
        port.filter(|port| *port > 0)
    }

    /// The label for Compose's `x-shoal.scheme`: whether the tasks speak `http` or `https` on the port of their sites.
    pub const SCHEME_LABEL: &'static str = "shoal.scheme";

    /// Whether the tasks expect TLS on the port of their sites.
    #[must_use]
    pub fn site_speaks_tls(&self) -> bool {
        self.labels
            .get(Self::SCHEME_LABEL)
            .is_some_and(|scheme| scheme == "https")
    }

    pub(super) fn check_scheme(&self) -> Result<(), SpecError> {
        let read = self.read_label(Self::SCHEME_LABEL, |scheme| match scheme {
            "http" | "https" => Ok(()),
            _ => Err("write http or https. gRPC works with both".to_owned()),
        });
        read.map(drop)
    }

    /// The name of the secret with the certificate of the sites and its key. `None`: the cluster gets one by itself.
    #[must_use]
    pub fn certificate(&self) -> Option<&str> {
        let name = self.labels.get(Self::CERTIFICATE_LABEL);
        name.map(String::as_str).filter(|name| !name.is_empty())
    }

    /// The directory of the ACME server that certifies the sites. `None`: the default one.
    #[must_use]
    pub fn acme(&self) -> Option<&str> {
        let url = self.labels.get(Self::ACME_LABEL);
        url.map(String::as_str).filter(|url| !url.is_empty())
    }

    fn site_texts(&self) -> impl Iterator<Item = &str> {
        let label = self.labels.get(Self::HOST_LABEL);
        let texts = label.into_iter().flat_map(|label| label.split(','));
        texts.filter(|text| !text.trim().is_empty())
    }

    /// Checks the labels about sites.
    pub(super) fn check_sites(&self) -> Result<(), SpecError> {
        let bad = |label: &'static str, value: &str, why: &'static str| SpecError::Site {
            label,
            value: value.to_owned(),
            why,
        };
        for text in self.site_texts() {
            let site = Site::parse(text).map_err(|why| bad(Self::HOST_LABEL, text, why))?;
            let is_ordered = is_public_name(&site.host) || self.acme().is_some();
            if site.host.starts_with('*') && is_ordered && self.site_secrets().next().is_none() {
                let why = "a public wildcard needs the setting dns or certificate";
                return Err(bad(Self::HOST_LABEL, text, why));
            }
        }
        if let Some((name, _)) = self.dns_secret().zip(self.certificate()) {
            let why = "no certificate is ordered for a service that has its own";
            return Err(bad(Self::DNS_LABEL, name, why));
        }

        if self.site_texts().count() > SITES_MAX {
            return Err(bad(
                Self::HOST_LABEL,
                "",
                "a service can have at most 100 sites",
            ));
        }
        if let Some(port) = self.labels.get(Self::PORT_LABEL)
            && self.site_port().is_none()
        {
            return Err(bad(
                Self::PORT_LABEL,
                port,
                "it must be a port from 1 to 65535",
            ));
        }
        match self.acme() {
            Some(url) if !url.starts_with("https://") => {
                Err(bad(Self::ACME_LABEL, url, "it must begin with https://"))
            }
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn spec(labels: &[(&str, &str)]) -> ServiceSpec {
        let labels = labels.iter();
        ServiceSpec {
            labels: labels
                .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
                .collect(),
            ..ServiceSpec::default()
        }
    }

    #[test]
    fn a_site_is_a_host_name_with_or_without_a_path() {
        let spec = spec(&[("shoal.host", "Blog.Example.org, b.example.org/shop/,nas,")]);
        assert_eq!(spec.check_sites(), Ok(()));
        let sites = spec.sites().into_iter();
        let sites: Vec<_> = sites.map(|site| (site.host, site.path)).collect();
        let expected = [
            ("blog.example.org", "/"),
            ("b.example.org", "/shop"),
            ("nas", "/"),
        ];
        assert_eq!(
            sites,
            expected.map(|(host, path)| (host.to_owned(), path.to_owned()))
        );
    }

    #[test]
    fn a_wrong_label_is_refused_and_says_why() {
        for (label, value, why) in [
            ("shoal.host", "http://a.org", "without http://"),
            ("shoal.host", "a.org:8080", "without a port"),
            ("shoal.host", "*.a.org", "dns or certificate"),
            ("shoal.host", "*.lan", "two or more parts"),
            ("shoal.host", "*.*.a.lan", "must come first"),
            ("shoal.host", "a*.b.lan", "must come first"),
            ("shoal.host", "*..lan", "such as blog.example.org"),
            ("shoal.host", "a..org", "such as blog.example.org"),
            ("shoal.host", "-a.org", "such as blog.example.org"),
            ("shoal.host", "192.0.2.1", "not an address"),
            ("shoal.host", "a.org/x y", "spaces"),
            ("shoal.port", "0", "from 1 to 65535"),
            ("shoal.acme", "http://a.org", "https://"),
        ] {
            let error = spec(&[(label, value)]).check_sites().unwrap_err();
            let text = error.to_string();
            assert!(text.contains(why) && text.contains(label), "{text}");
        }
    }

    #[test]
    fn a_wildcard_needs_one_way_to_a_certificate() {
        let (dns, own) = (("shoal.dns", "keys"), ("shoal.certificate", "pem"));
        let public = ("shoal.host", "*.A.org/x");
        assert_eq!(spec(&[public]).sites()[0].host, "*.a.org");
        assert_eq!(spec(&[("shoal.host", "*.a.lan")]).check_sites(), Ok(()));
        assert_eq!(spec(&[public, dns]).check_sites(), Ok(()));
        assert_eq!(spec(&[public, own]).check_sites(), Ok(()));
        assert!(spec(&[public, dns, own]).check_sites().is_err());
    }

    #[test]
    fn names_of_private_networks_are_not_public() {
        for host in ["blog.example.org", "home.example.org", "local.net"] {
            assert!(is_public_name(host), "{host}");
        }
        for host in ["nas", "nas.lan", "a.b.home.arpa", "home.arpa", "pi.local"] {
            assert!(!is_public_name(host), "{host}");
        }
    }
}
