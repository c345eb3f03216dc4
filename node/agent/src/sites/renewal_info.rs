//! Asks ACME servers whether they want certificates to be renewed early (RFC 9773). They do so before they revoke them.

use std::{collections::BTreeMap, time::Duration};

use instant_acme::{Account, CertificateIdentifier, Error};
use shoal_scheduler::task::FileId;
use tokio::time::Instant;

/// The server says when to ask again, within these limits. The longer one also applies after an error.
const PAUSE_MIN: Duration = Duration::from_secs(60);
const PAUSE_MAX: Duration = Duration::from_secs(6 * 3600);

struct Advice {
    /// Wall time since 1970. `None`: the server has not said.
    renew_at: Option<Duration>,
    ask_at: Instant,
}

/// What the servers have said, by the secret of each certificate.
#[derive(Default)]
pub(super) struct RenewalInfo(BTreeMap<FileId, Advice>);

impl RenewalInfo {
    pub(super) fn keep(&mut self, exists: impl Fn(&FileId) -> bool) {
        self.0.retain(|secret, _| exists(secret));
    }

    /// Whether to renew a certificate now. `question` is run only if the last answer is too old.
    pub(super) async fn is_due(
        &mut self,
        secret: FileId,
        now: Duration,
        question: impl Future<Output = Option<(Duration, Duration)>>,
    ) -> bool {
        let advice = self.0.entry(secret).or_insert(Advice {
            renew_at: None,
            ask_at: Instant::now(),
        });
        if advice.ask_at <= Instant::now() {
            let (renew_at, pause) = question.await.unzip();
            advice.renew_at = renew_at.or(advice.renew_at);
            advice.ask_at =
                Instant::now() + pause.map_or(PAUSE_MAX, |pause| pause.clamp(PAUSE_MIN, PAUSE_MAX));
        }
        advice.renew_at.is_some_and(|at| at <= now)
    }
}

/// When to renew a certificate (wall time since 1970), and how long this answer holds.
pub(super) async fn ask(
    account: &Account,
    certificate: &CertificateIdentifier<'_>,
) -> Result<(Duration, Duration), Error> {
    let (info, pause) = account.renewal_info(certificate).await?;
    let window = info.suggested_window;
    let [start, end] = [window.start, window.end]
        .map(|time| Duration::from_secs(time.unix_timestamp().try_into().unwrap_or(0)));
    let length = end.checked_sub(start).ok_or(Error::Str(
        "the window for the renewal ends before it begins",
    ))?;
    // Serial numbers are random. So certificates spread over the window, and all nodes choose the same moment for one.
    let share = certificate.serial.bytes().fold(0, u8::wrapping_add);
    Ok((start + length / 256 * share.into(), pause))
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use futures_util::future::BoxFuture;
    use http_body_util::Full;
    use hyper::{Request, Response};
    use instant_acme::{BodyWrapper, BytesResponse, HttpClient, NewAccount};

    use super::*;

    /// Knows the certificate of the example in RFC 9773, section 4.1.
    struct Server;

    impl HttpClient for Server {
        fn request(
            &self,
            request: Request<BodyWrapper<Bytes>>,
        ) -> BoxFuture<'static, Result<BytesResponse, Error>> {
            let body = match request.uri().path() {
                "/directory" => {
                    r#"{"newNonce": "/nonce", "newAccount": "/account", "newOrder": "/order", "renewalInfo": "/info"}"#
                }
                "/info/aYhba4dGQEHhs3uEe6CuLN4ByNQ.AIdlQyE" => {
                    r#"{"suggestedWindow": {"start": "1970-01-02T00:00:00Z", "end": "1970-01-03T00:00:00Z"}}"#
                }
                _ => "{}",
            };
            let answer = Response::builder()
                .header("replay-nonce", "a")
                .header("location", "/account/1")
                .header("retry-after", "3600");
            Box::pin(async move { Ok(answer.body(Full::<Bytes>::from(body))?.into()) })
        }
    }

    #[tokio::test]
    async fn a_certificate_is_renewed_in_the_servers_window_and_the_answer_is_kept() {
        let new = NewAccount {
            contact: &[],
            terms_of_service_agreed: true,
            only_return_existing: false,
        };
        let client = Account::builder_with_http(Box::new(Server));
        let (account, _) = client
            .create(&new, "/directory".to_owned(), None)
            .await
            .unwrap();
        let certificate = serde_json::from_str(r#""aYhba4dGQEHhs3uEe6CuLN4ByNQ.AIdlQyE""#).unwrap();
        let (mut info, day) = (RenewalInfo::default(), Duration::from_secs(86_400));
        let question = async { Some(ask(&account, &certificate).await.unwrap()) };
        assert!(!info.is_due(FileId(1), day / 2, question).await);
        assert!(
            info.is_due(FileId(1), day * 2, async { panic!("asked again") })
                .await
        );
        assert!(!info.is_due(FileId(2), day * 2, async { None }).await);
    }
}
