//! Messages for `--notify`, in the form that the service at its address wants.

use hyper::{Request, header::CONTENT_TYPE};
use serde_json::json;
use shoal_host::http_client;
pub(crate) use shoal_options::recipient::Recipient;
use shoal_options::recipient::Service;

use super::events::Topic;

/// The maximum length of all lines, in characters. Discord refuses a message with more than 2,000.
const TEXT_MAX: usize = 1_760;

/// One line of a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct News {
    pub(super) topic: Topic,
    pub(super) text: String,
    pub(super) is_bad: bool,
}

/// The request that delivers a message of the node `sender`.
pub(super) fn request(
    recipient: &Recipient,
    sender: &str,
    news: &[News],
) -> hyper::http::Result<Request<String>> {
    let mut events = Vec::from_iter(
        news.iter()
            .map(|one| (one.topic.kind(one.is_bad), one.text.as_str())),
    );
    events.dedup();
    request_with(
        recipient,
        sender,
        &events,
        news.iter().any(|one| one.is_bad),
    )
}

pub(super) async fn deliver(
    recipient: &Recipient,
    request: Request<String>,
) -> Result<(), http_client::BoxError> {
    if recipient.service() == Service::Mail {
        return super::mail::send(recipient.uri(), request.body()).await;
    }
    match http_client::send(request).await?.status() {
        status if status.is_success() => Ok(()),
        status => Err(format!("it answered {status}").into()),
    }
}

/// For a heartbeat address, this is a usual call.
pub(crate) async fn send_test(
    recipient: &Recipient,
    sender: &str,
) -> Result<(), http_client::BoxError> {
    let test = ("test", "This is a test. Alarms will arrive like this.");
    deliver(recipient, request_with(recipient, sender, &[test], false)?).await
}

/// `events`: the kind and the text of each line.
fn request_with(
    recipient: &Recipient,
    sender: &str,
    events: &[(&str, &str)],
    is_bad: bool,
) -> hyper::http::Result<Request<String>> {
    let lines: Vec<String> = events
        .iter()
        .map(|(_, text)| text.chars().take(TEXT_MAX / events.len()).collect())
        .collect();
    let text = lines.join("\n");
    let signed = format!("{text}\n(Shoal on {sender})");
    let request = Request::post(recipient.uri());
    let body = match recipient.service() {
        Service::Ntfy => {
            let tag = if is_bad {
                "warning"
            } else {
                "white_check_mark"
            };
            return request
                .header("Title", "Shoal")
                .header("Tags", tag)
                .body(signed);
        }
        // Names and errors must not mention people.
        Service::Slack => {
            json!({"text": signed.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;"), "mrkdwn": false})
        }
        Service::Discord => json!({"content": signed, "allowed_mentions": {"parse": []}}),
        Service::Heartbeat => return Request::get(recipient.uri()).body(String::new()),
        Service::Mail => return request.body(signed),
        // On Android, a priority of 4 or more makes a sound.
        Service::Gotify => {
            json!({"title": "Shoal", "message": signed, "priority": if is_bad { 8 } else { 2 }})
        }
        // The address names the chat.
        Service::Telegram => json!({"text": signed, "link_preview_options": {"is_disabled": true}}),
        _ => {
            let events = events
                .iter()
                .map(|(kind, text)| json!({"kind": kind, "text": text}));
            json!({"text": text, "sender": sender, "events": Vec::from_iter(events)})
        }
    };
    request
        .header(CONTENT_TYPE, "application/json")
        .body(body.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_service_gets_its_own_form_and_no_markup() {
        let news = [News {
            topic: Topic::Alarm(shoal_scheduler::condition::Subject::Node(String::new())),
            text: "<!here> is down".into(),
            is_bad: true,
        }];
        let body = |text: &str| {
            super::request(&text.parse().unwrap(), "pi", &news)
                .unwrap()
                .into_body()
        };
        assert_eq!(body("https://ntfy.sh/x"), "<!here> is down\n(Shoal on pi)");
        assert_eq!(body("ntfy+http://nas:81/x"), body("https://ntfy.sh/x"));
        assert!(
            body("https://hooks.slack.com/services/x").contains(r#""text":"&lt;!here&gt; is down"#)
        );
        assert!(
            body("https://discord.com/api/webhooks/1/x")
                .contains(r#""allowed_mentions":{"parse":[]}"#)
        );
        assert!(
            body("gotify+http://nas/message?token=x").contains(r#""message":"<!here> is down"#)
        );
        assert!(
            body("https://api.telegram.org/bot1:x/sendMessage?chat_id=2")
                .contains(r#""text":"<!here> is down\n(Shoal on pi)""#)
        );
        assert!("smtps://nas".parse::<Recipient>().is_err());
        assert!(body("http://nas/hook").contains(r#""kind":"node-down""#));
        assert!("ntfy.sh/x".parse::<Recipient>().is_err());
        assert_eq!(
            format!(
                "{:?}",
                "https://a:b@nas/secret".parse::<Recipient>().unwrap()
            ),
            "nas"
        );
    }
}
