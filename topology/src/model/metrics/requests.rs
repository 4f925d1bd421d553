//! Requests, their errors and their latency. Hosts exchange counts and histograms, because these can be added and percentiles cannot.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{ErrorCode, Quantized, RequestDetails, RequestRates};
use crate::model::fact::Protocol;
use crate::model::kind::Kind;

/// How a client and a server talk. Stored samples and the BPF programs have the numbers, so these never change.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum RequestProtocol {
    /// HTTP/1 in clear text.
    Http = 1,
    /// PostgreSQL in clear text.
    Postgres = 2,
    /// MySQL or MariaDB in clear text.
    Mysql = 3,
    /// Redis in clear text. A pipeline counts as one request.
    Redis = 4,
    /// DNS over UDP.
    Dns = 5,
    /// Anything inside TLS. Errors are unknown.
    Tls = 6,
    /// Several requests at a time, as in HTTP/2 inside TLS. They are not counted.
    Multiplexed = 7,
    /// A WebSocket or another stream. It has no requests.
    Stream = 8,
    /// HTTP/2 in clear text. Most errors are unknown, because their status is compressed.
    Http2 = 9,
    /// gRPC in clear text. A call has failed if it ends without a result.
    Grpc = 10,
    /// FastCGI.
    Fastcgi = 11,
    /// MongoDB in clear text.
    Mongodb = 12,
    /// memcached in clear text.
    Memcached = 13,
    /// An unknown protocol, or several. Errors can be unknown.
    #[default]
    #[serde(other)]
    Other = 0,
}

impl RequestProtocol {
    /// The protocol with a number. `None` for one of a later version.
    #[must_use]
    pub fn from_number(number: u8) -> Option<Self> {
        use RequestProtocol::*;
        let all = [
            Other,
            Http,
            Postgres,
            Mysql,
            Redis,
            Dns,
            Tls,
            Multiplexed,
            Stream,
            Http2,
            Grpc,
            Fastcgi,
            Mongodb,
            Memcached,
        ];
        all.into_iter().find(|protocol| *protocol as u8 == number)
    }

    /// Whether it is that of a database, whose clients never wait on purpose.
    #[must_use]
    pub fn has_no_long_polls(self) -> bool {
        matches!(self, Self::Postgres | Self::Mysql | Self::Dns | Self::Mongodb | Self::Memcached)
    }

    /// Whether scope can read the status of a response.
    #[must_use]
    pub fn has_status(self) -> bool {
        !matches!(self, Self::Other | Self::Tls | Self::Multiplexed | Self::Stream | Self::Http2)
    }

    /// TCP or UDP.
    #[must_use]
    pub fn transport(self) -> Protocol {
        if self == Self::Dns { Protocol::Udp } else { Protocol::Tcp }
    }

    /// The protocol of the requests of two connections together.
    #[must_use]
    pub fn joined(self, other: Self) -> Self {
        match (self.is_counted(), other.is_counted()) {
            // A call can end before its first message has shown that it is gRPC.
            _ if matches!((self, other), (Self::Http2, Self::Grpc) | (Self::Grpc, Self::Http2)) => Self::Grpc,
            (true, true) if self != other => Self::Other,
            (false, true) => other,
            _ => self,
        }
    }

    fn is_counted(self) -> bool {
        !matches!(self, Self::Multiplexed | Self::Stream)
    }
}

/// Counts of durations: pairs of a bucket and its count, ascending. Bucket 0 ends at 64 µs, and each doubling has four buckets.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Vec<(u8, u32)>")]
pub struct Histogram(Vec<(u8, u32)>);

impl From<Vec<(u8, u32)>> for Histogram {
    fn from(mut buckets: Vec<(u8, u32)>) -> Self {
        buckets.retain(|(bucket, count)| usize::from(*bucket) < Self::BUCKETS && *count > 0);
        buckets.sort_unstable();
        buckets.dedup_by(|(bucket, count), (kept, sum)| {
            *sum = sum.saturating_add(if bucket == kept { *count } else { 0 });
            bucket == kept
        });
        buckets.shrink_to_fit();
        Self(buckets)
    }
}

impl Histogram {
    /// Number of buckets. The last one has everything from 50 seconds on.
    pub const BUCKETS: usize = 80;

    /// A histogram with these numbers of durations, in microseconds.
    pub fn of(durations: impl IntoIterator<Item = (u64, u32)>) -> Self {
        let bucket =
            |micros| (1..Self::BUCKETS as u8).take_while(|bucket| Self::start(*bucket) <= micros).count() as u8;
        Vec::from_iter(durations.into_iter().map(|(micros, count)| (bucket(micros), count))).into()
    }

    /// The shortest duration in a bucket, in microseconds.
    fn start(bucket: u8) -> u64 {
        bucket.checked_sub(1).map_or(0, |step| (64 + 16 * u64::from(step % 4)) << (step / 4))
    }

    fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    fn add(&mut self, other: &Self) {
        for &(bucket, count) in &other.0 {
            match self.0.binary_search_by_key(&bucket, |(bucket, _)| *bucket) {
                Ok(at) => self.0[at].1 = self.0[at].1.saturating_add(count),
                Err(at) => self.0.insert(at, (bucket, count)),
            }
        }
    }

    fn halve(&mut self) {
        self.0.iter_mut().for_each(|(_, count)| *count /= 2);
        self.0.retain(|(_, count)| *count > 0);
    }

    /// Number of durations.
    #[must_use]
    pub fn count(&self) -> u64 {
        self.count_from(0)
    }

    /// Number of durations that are certainly at least this long.
    #[must_use]
    pub fn count_from(&self, micros: u64) -> u64 {
        self.0.iter().filter(|(bucket, _)| Self::start(*bucket) >= micros).map(|(_, count)| u64::from(*count)).sum()
    }

    /// The duration in microseconds that this percentage does not exceed. `None` if there are no durations.
    #[must_use]
    pub fn percentile(&self, percent: u64) -> Option<u64> {
        let mut rank = (self.count() * percent).div_ceil(100).max(1);
        self.0.iter().find_map(|&(bucket, count)| {
            let start = Self::start(bucket);
            let end = Self::start(bucket + 1);
            let count = u64::from(count);
            let found = (rank <= count).then(|| start + (end - start) * (2 * rank - 1) / (2 * count));
            rank = rank.saturating_sub(count);
            found
        })
    }
}

/// The requests of a period.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RequestCounts {
    /// Requests with a response.
    pub responses: u32,
    /// Of these, the responses whose status was read.
    pub checked: u32,
    /// Of these, the errors: the status 5xx, an error of a database, or a DNS error such as SERVFAIL.
    pub server_errors: u32,
    /// Errors that clients cause in normal work: the status 4xx, NXDOMAIN, or a duplicate key.
    pub client_errors: u32,
    /// Requests whose connection ended without a response.
    pub unanswered: u32,
    /// The times to the first byte of the responses. Commands of Redis that block have none.
    pub latency: Histogram,
    /// Of the unanswered requests, those that their client has given up, with the times that it had waited. Other hosts do not get them.
    #[serde(default, skip_serializing_if = "Histogram::is_empty")]
    pub cancelled: Histogram,
    /// What is wrong with them.
    #[serde(default, skip_serializing_if = "RequestDetails::is_empty")]
    pub details: RequestDetails,
}

impl RequestCounts {
    /// Responses that all have the same code.
    #[must_use]
    pub fn of_responses(responses: u32, code: ErrorCode) -> Self {
        let is_checked = code.number != ErrorCode::UNKNOWN_STATUS
            && (code.protocol.has_status() || code.protocol == RequestProtocol::Http2);
        let checked = if is_checked { responses } else { 0 };
        let errors = if code.number == ErrorCode::SUCCESS { 0 } else { checked };
        let (client_errors, server_errors) = if code.is_expected() { (errors, 0) } else { (0, errors) };
        let details = RequestDetails { errors: vec![(code, errors)], ..RequestDetails::default() }.bounded();
        Self { responses, checked, server_errors, client_errors, details, ..Self::default() }
    }

    /// Number of requests that have ended or wait, and of the handshakes that had none.
    #[must_use]
    pub fn attempts(&self) -> u64 {
        self.requests() + u64::from(self.details.waiting) + u64::from(self.details.failed_handshakes)
    }

    /// Number of requests that have ended.
    #[must_use]
    pub fn requests(&self) -> u64 {
        u64::from(self.responses) + u64::from(self.unanswered)
    }

    /// Number of requests with an error of the server, or without a response.
    #[must_use]
    pub fn failures(&self) -> u64 {
        u64::from(self.server_errors) + u64::from(self.unanswered)
    }

    /// Adds the requests of another period or connection.
    pub fn add(&mut self, other: &Self) {
        let more = [other.responses, other.checked, other.server_errors, other.client_errors, other.unanswered];
        for (sum, count) in self.counters().into_iter().zip(more) {
            *sum = sum.saturating_add(count);
        }
        self.latency.add(&other.latency);
        self.cancelled.add(&other.cancelled);
        self.details = self.details.joined(&other.details);
    }

    /// Halves all counts, so that old requests count less.
    pub fn halve(&mut self) {
        self.counters().into_iter().for_each(|count| *count /= 2);
        self.latency.halve();
        self.cancelled.halve();
        self.details = self.details.halved();
    }

    fn counters(&mut self) -> [&mut u32; 5] {
        [&mut self.responses, &mut self.checked, &mut self.server_errors, &mut self.client_errors, &mut self.unanswered]
    }
}

/// The requests of one or several flows.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Encoded", into = "Encoded")]
pub struct RequestSample {
    /// Their protocol.
    pub protocol: RequestProtocol,
    /// Those of about the last 15 seconds.
    pub recent: RequestCounts,
    /// Hundredths of a request per second in that time.
    pub rate: u64,
    /// Number of all counted requests, of the failed ones, and of those with the status 4xx.
    pub totals: [u64; 3],
    /// Whether the recent numbers are estimated from a sample of the requests.
    pub is_sampled: bool,
}

/// An array is a quarter of the size of a map with names.
type Encoded = (RequestProtocol, [u32; 5], Histogram, u64, [u64; 3], bool, Option<RequestDetails>);

impl From<RequestSample> for Encoded {
    fn from(RequestSample { protocol, recent, rate, totals, is_sampled }: RequestSample) -> Self {
        let counts = [recent.responses, recent.checked, recent.server_errors, recent.client_errors, recent.unanswered];
        let details = Some(recent.details).filter(|details| !details.is_empty());
        (protocol, counts, recent.latency, rate, totals, is_sampled, details)
    }
}

impl From<Encoded> for RequestSample {
    fn from((protocol, counts, latency, rate, totals, is_sampled, details): Encoded) -> Self {
        let [responses, checked, server_errors, client_errors, unanswered] = counts;
        let recent = RequestCounts {
            responses,
            checked,
            server_errors,
            client_errors,
            unanswered,
            latency,
            details: details.unwrap_or_default().bounded(),
            ..RequestCounts::default()
        };
        Self { protocol, recent, rate, totals, is_sampled }
    }
}

impl RequestSample {
    /// Limits the rows of a block to about 100 KB in their encoding, so that the block fits into a message. Returns whether it has
    /// removed rows.
    pub fn keep_busiest(rows: &mut Vec<(u32, Self)>) -> bool {
        let bytes = |(_, sample): &(u32, Self)| {
            40 + 5 * sample.recent.latency.0.len() + sample.recent.details.encoded_bytes_max()
        };
        let mut room = Some(100_000_usize);
        let is_full = Some(rows.iter().map(bytes).sum()) > room;
        if is_full {
            rows.sort_by_key(|(_, sample)| std::cmp::Reverse(sample.rate));
            rows.retain(|row| {
                room = room.and_then(|room| room.checked_sub(bytes(row)));
                room.is_some()
            });
            rows.sort_by_key(|(serial, _)| *serial);
            rows.shrink_to_fit();
        }
        is_full
    }

    /// The share of some requests in hundredths of a percent. If most responses have no readable status, it is a lower bound, and
    /// unknown instead of 0.
    fn share(&self, count: u64) -> Option<u64> {
        let RequestCounts { checked, unanswered, .. } = self.recent;
        let known = u64::from(checked) + u64::from(unanswered);
        let all = self.recent.requests();
        let of = if 2 * known >= all { known } else { all * u64::from(count > 0) };
        (of > 0 && (checked > 0 || self.protocol.has_status())).then(|| (count * 10_000).div_ceil(of).min(10_000))
    }

    /// Adds the requests of other connections.
    pub fn add(&mut self, other: &Self) {
        self.protocol = self.protocol.joined(other.protocol);
        self.recent.add(&other.recent);
        self.rate = self.rate.saturating_add(other.rate);
        self.totals = [0, 1, 2].map(|at| self.totals[at].saturating_add(other.totals[at]));
        self.is_sampled |= other.is_sampled;
    }

    /// The values for the metrics of a server.
    #[must_use]
    pub fn rates(&self) -> RequestRates {
        let rounded = |value: Option<u64>| value.map_or_default(Quantized::new);
        RequestRates {
            rate: rounded(self.protocol.is_counted().then_some(self.rate)),
            errors: rounded(self.share(self.recent.failures())),
            latency: rounded(self.recent.latency.percentile(95)),
        }
    }

    /// The metrics in the form that people see.
    #[must_use]
    pub fn metrics(&self) -> RequestMetrics {
        let Self { protocol, ref recent, rate, totals: [total, failures, client_errors], is_sampled } = *self;
        let is_counted = protocol.is_counted();
        let hundredths = |value: u64| value as f64 / 100.0;
        // The recording has neither totals nor the status 4xx.
        let has_totals = is_counted && total > 0;
        let has_client_errors =
            has_totals && (client_errors > 0 || matches!(protocol, RequestProtocol::Http | RequestProtocol::Dns));
        let details = &recent.details;
        let error = details.most_frequent().map(|(code, _)| code);
        RequestMetrics {
            protocol,
            rate: is_counted.then(|| hundredths(rate)),
            error_percent: self.share(recent.failures()).map(hundredths),
            client_error_percent: self.share(recent.client_errors.into()).filter(|_| has_client_errors).map(hundredths),
            p50_micros: recent.latency.percentile(50),
            p95_micros: recent.latency.percentile(95),
            p99_micros: recent.latency.percentile(99),
            total: has_totals.then_some(total),
            total_errors: (has_totals && protocol.has_status()).then_some(failures),
            total_client_errors: has_client_errors.then_some(client_errors),
            sampled: is_sampled,
            error_class: error.map(ErrorCode::class),
            error_code: error.map(|code| code.to_string()),
            waiting: details.waiting,
            waited_micros: (details.waiting > 0).then_some(details.waited_micros),
            failed_handshakes: details.failed_handshakes,
            incomplete: details.lost_places > 0,
        }
    }
}

/// Requests of about the last 15 seconds. An unknown figure is `null`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct RequestMetrics {
    /// It says why metrics are unknown.
    pub protocol: RequestProtocol,
    /// Requests per second.
    pub rate: Option<f64>,
    /// The share of requests with the status 5xx, with an error of a database or DNS server, or without a response.
    pub error_percent: Option<f64>,
    /// The share of errors that clients cause in normal work: the status 4xx, NXDOMAIN, or a duplicate key.
    pub client_error_percent: Option<f64>,
    /// The median of the time to the first byte of the response.
    pub p50_micros: Option<u64>,
    /// Its 95th percentile.
    pub p95_micros: Option<u64>,
    /// Its 99th percentile.
    pub p99_micros: Option<u64>,
    /// Number of requests since the first one was seen.
    pub total: Option<u64>,
    /// Number of errors among them.
    pub total_errors: Option<u64>,
    /// Number of those with the status 4xx.
    pub total_client_errors: Option<u64>,
    /// Whether the numbers are estimated from a sample of the requests, because the host is very busy.
    pub sampled: bool,
    /// The class of the most frequent error. Errors that clients cause in normal work count only if there is no other one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error_class: Option<Kind>,
    /// Its code, such as `error 1045`, `SQLSTATE 42703`, `OOM` or `status 502`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error_code: Option<String>,
    /// Number of requests that have waited for a second or more, and still have no response.
    #[serde(default)]
    pub waiting: u32,
    /// The age of the oldest of them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub waited_micros: Option<u64>,
    /// Number of TLS handshakes that have ended without a request, if their client has sent requests before.
    #[serde(default)]
    pub failed_handshakes: u32,
    /// Whether requests are missing, because scope has lost its place in a connection of HTTP/2.
    #[serde(default)]
    pub incomplete: bool,
}

/// All metrics are finite.
impl Eq for RequestMetrics {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_percentile_is_at_most_an_eighth_off() {
        for micros in [64, 100, 1000, 25_000, 2_000_000, 40_000_000] {
            let histogram = Histogram::of([(10, 94), (micros, 1), (u64::MAX, 5)]);
            let found = histogram.percentile(95).expect("durations");
            assert!(found.abs_diff(micros) <= micros / 8, "{found} for {micros}");
        }
        assert_eq!(Histogram::from(vec![(200, 1), (3, 0)]).percentile(50), None);
    }

    #[test]
    fn the_busiest_rows_fit_into_a_message() {
        let latency = Histogram::of((0..20).map(|power| (64 << power, 1000)));
        let recent = RequestCounts { responses: 20_000, checked: 20_000, latency, ..RequestCounts::default() };
        let row = |at: u32| (at, RequestSample { rate: at.into(), recent: recent.clone(), ..RequestSample::default() });
        let mut rows = Vec::from_iter((0..20_000).map(row));
        let mut bytes = Vec::new();
        assert!(RequestSample::keep_busiest(&mut rows));
        ciborium::into_writer(&rows, &mut bytes).expect("room");
        assert!((50_000..120_000).contains(&bytes.len()), "{}", bytes.len());
        assert_eq!(ciborium::from_reader::<Vec<_>, _>(&bytes[..]).expect("CBOR").last(), Some(&row(19_999)));
    }

    #[test]
    fn errors_inside_tls_are_unknown() {
        let sample = |protocol: RequestProtocol, responses, server_errors| {
            let checked = if protocol.has_status() { responses } else { 0 };
            RequestSample {
                protocol,
                recent: RequestCounts { responses, checked, server_errors, ..RequestCounts::default() },
                ..RequestSample::default()
            }
        };
        let mut both = sample(RequestProtocol::Tls, 0, 0);
        both.recent.unanswered = 1;
        assert_eq!(both.metrics().error_percent, None);
        both = sample(RequestProtocol::Tls, 100, 0);
        assert_eq!((both.metrics().error_percent, both.metrics().total_errors), (None, None));
        both.add(&sample(RequestProtocol::Http, 400, 40));
        assert_eq!(both.metrics().error_percent, Some(10.0));
        both.add(&sample(RequestProtocol::Tls, 1500, 0));
        assert_eq!(both.metrics().error_percent, Some(2.0), "a lower bound");
    }
}
