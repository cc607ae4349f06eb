//! The timing of token refresh, as in Kafka's `ExpiringCredentialRefreshingLogin`.

use logbus_model::TimestampMs;

#[cfg(test)]
use super::bearer::Bearer;

/// The `sasl.login.refresh.*` settings.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Renewal {
    /// `window.factor`: the fraction of a token's lifetime after which it is refreshed.
    pub factor: f64,
    /// `window.jitter`: the maximum random addition to that fraction.
    pub jitter: f64,
    /// `min.period.seconds`: the minimum time before a refresh.
    pub least_seconds: i64,
    /// `buffer.seconds`: the minimum time between a refresh and the token's expiry.
    pub buffer_seconds: i64,
}

impl Default for Renewal {
    fn default() -> Renewal {
        Renewal { factor: 0.8, jitter: 0.05, least_seconds: 60, buffer_seconds: 300 }
    }
}

impl Renewal {
    /// Returns when to refresh a token that was received at `now`. `random` is between 0 and 1.
    #[cfg(test)]
    fn at(&self, token: &Bearer, now: TimestampMs, random: f64) -> TimestampMs {
        self.between(token.issued, token.expires, now, random)
    }

    /// Like [`Renewal::at`], for any credentials.
    pub fn between(
        &self,
        issued: Option<TimestampMs>,
        expires: TimestampMs,
        now: TimestampMs,
        random: f64,
    ) -> TimestampMs {
        let fraction = self.factor + self.jitter * random;
        let part = |from: i64| from.saturating_add((expires.0.saturating_sub(from) as f64 * fraction) as i64);
        let min_period = self.least_seconds * 1000;
        let buffer = self.buffer_seconds * 1000;
        if now.0.saturating_add(min_period + buffer) > expires.0 {
            // The lifetime is too short for both the minimum period and the buffer.
            return TimestampMs(part(now.0).max(now.0));
        }
        let start = issued.map_or(now.0, |issued| issued.0);
        TimestampMs(part(start).min(expires.0 - buffer).max(now.0 + min_period))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_is_renewed_in_the_last_part_of_its_life() {
        let token = |issued: Option<i64>, expires: i64| Bearer {
            principal: "a".into(),
            scopes: Vec::new(),
            expires: TimestampMs(expires * 1000),
            issued: issued.map(|at| TimestampMs(at * 1000)),
        };
        let at =
            |token: &Bearer, now: i64, chance| Renewal::default().at(token, TimestampMs(now * 1000), chance).0 / 1000;
        // A one-hour token is refreshed after 80 to 85% of its lifetime.
        assert_eq!(at(&token(Some(0), 3600), 0, 0.0), 2880);
        assert_eq!(at(&token(Some(0), 3600), 0, 1.0), 3060);
        // The five-minute buffer and the one-minute minimum period apply.
        assert_eq!(at(&token(Some(0), 1000), 0, 0.0), 700);
        assert_eq!(at(&token(Some(0), 3600), 3000, 0.0), 3060);
        // If the lifetime is too short for those, only the factor applies, counted from now.
        assert_eq!(at(&token(Some(0), 100), 0, 0.0), 80);
        assert_eq!(at(&token(None, 100), 50, 0.0), 90);
        // The token has already expired.
        assert_eq!(at(&token(None, 100), 200, 0.0), 200);
    }
}
