//! How secrets reach the sandboxed process. Their types do not implement `Serialize`, so that they cannot get into a response by mistake.

use gossip::identity::secret::{ClusterSecret, OperatorKey};
use gossip_net::service::ServiceToken;
use outbound::Webhook;
use serde_with::serde_conv;

serde_conv!(pub(crate) SecretText, ClusterSecret, ClusterSecret::reveal, |text: String| text.parse());
serde_conv!(pub(crate) OperatorKeyText, OperatorKey, OperatorKey::reveal, |text: String| text.parse());
serde_conv!(pub(crate) ServiceTokenText, ServiceToken, ServiceToken::reveal, |text: String| text.parse());
serde_conv!(pub(crate) WebhookText, Webhook, |hook: &Webhook| hook.secret_url().to_string(), |text: String| text.parse());
