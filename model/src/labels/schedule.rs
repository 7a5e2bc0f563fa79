//! Pure: the schedule of a job that runs by the clock.

use std::time::Duration;

use croner::Cron;
use croner::parser::{CronParser, FixedTimeRule, Year};
use jiff::tz::TimeZone;

use super::value::expect;
use crate::clock::Timestamp;
use crate::{moment, spelling};

/// Longest expression: lists of all minutes and hours fit.
const EXPRESSION_LENGTH_MAX: usize = 512;

/// Beginnings of the forms of Go's cron library, which users of swarm-cronjob know.
const EVERY: &str = "@every ";
const ZONE_PREFIXES: [&str; 2] = ["CRON_TZ=", "TZ="];

/// Times at which a job runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Schedule {
    /// Expression, with the time zone in front of it.
    Cron(Box<Cron>, Option<TimeZone>),
    /// Time from the start of one run to the start of the next.
    Every(Duration),
    Never,
}

impl Schedule {
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        let rest = ZONE_PREFIXES.iter().find_map(|prefix| text.trim().strip_prefix(prefix));
        let schedule = match rest.and_then(|it| it.split_once(' ')) {
            Some((name, expression)) => Self::in_zone(expression.trim(), Some(zone(name)?)),
            None => Self::in_zone(text.trim(), None),
        };
        let expected =
            "not a cron expression such as 0 3 * * * (minute, hour, day, month, weekday) or @daily";
        expect(schedule, text, expected)
    }

    pub(super) fn respell(text: &str) -> String {
        let text = spelling::bare(text);
        text.strip_prefix(EVERY)
            .map_or(text.into(), |it| EVERY.to_owned() + &spelling::duration(it))
    }

    fn in_zone(text: &str, zone: Option<TimeZone>) -> Option<Self> {
        if let Some(period) = text.strip_prefix(EVERY) {
            return moment::duration(period.trim()).filter(|it| it.as_secs() > 0).map(Self::Every);
        }
        // As in Vixie cron, a list of hours runs once on the day when the clock is put back.
        let parser = CronParser::builder().fixed_time_rule(FixedTimeRule::NoWildcard);
        let parser = parser.year(Year::Disallowed).sloppy_ranges(true).build();
        let cron = (text.len() <= EXPRESSION_LENGTH_MAX).then(|| parser.parse(text).ok())??;
        Some(Self::Cron(Box::new(cron), zone))
    }

    /// Returns the first time after `last`; `None` for a date that does not exist.
    pub(super) fn next_after(&self, last: Timestamp, zone: Option<&TimeZone>) -> Option<Timestamp> {
        let last = jiff::Timestamp::from_second(last.0.div_euclid(1_000_000_000)).ok()?;
        let next = match self {
            Self::Cron(cron, own) => {
                let last = last
                    .to_zoned_datetime(own.as_ref().or(zone).map_or(TimeZone::UTC, Clone::clone));
                cron.find_next_occurrence(&last, false).ok()?.timestamp()
            }
            Self::Never => return None,
            Self::Every(period) => last.checked_add(*period).ok()?,
        };
        i64::try_from(next.as_nanosecond()).ok().map(Timestamp)
    }
}

pub(super) fn zone(name: &str) -> Result<TimeZone, String> {
    expect(TimeZone::get(name.trim()).ok(), name, "not a time zone such as Europe/Berlin")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the next three runs in Berlin, as month, day and time in UTC.
    fn runs(expression: &str, after: &str) -> Vec<String> {
        let (schedule, zone) = (Schedule::parse(expression).unwrap(), zone("Europe/Berlin").ok());
        let times = std::iter::successors(Timestamp::from_rfc3339(after), |at| {
            schedule.next_after(*at, zone.as_ref())
        });
        times.skip(1).take(3).map(|time| time.to_string()[5..19].to_owned()).collect()
    }

    #[test]
    fn a_nightly_job_runs_once_when_the_clock_changes() {
        let spring = runs("30 2 * * *", "2027-03-26T12:00:00Z");
        assert_eq!(spring, ["03-27T01:30:00", "03-28T01:00:00", "03-29T00:30:00"]);
        let autumn = runs("30 2 * * *", "2026-10-24T00:30:00.5Z");
        assert_eq!(autumn, ["10-25T00:30:00", "10-26T01:30:00", "10-27T01:30:00"]);
    }

    #[test]
    fn a_step_of_weekdays_ends_on_saturday() {
        let days = runs("0 12 * * 1/2", "2027-01-05T00:00:00Z");
        assert_eq!(days, ["01-06T11:00:00", "01-08T11:00:00", "01-11T11:00:00"]);
    }

    #[test]
    fn the_forms_of_swarm_cronjob_are_read() {
        assert_eq!(runs("@every 1h30m", "2026-01-01T00:00:00.2Z")[1], "01-01T03:00:00");
        assert_eq!(
            runs("CRON_TZ=Asia/Tokyo 0 0 3 * * *", "2026-01-01T00:00:00Z")[0],
            "01-01T18:00:00"
        );
        for wrong in ["@every 0s", "@every day", "CRON_TZ=Nowhere @daily", "TZ=UTC"] {
            assert!(Schedule::parse(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn expressions_may_have_seconds_and_names() {
        assert_eq!(runs("0/20 * * * * *", "2026-01-01T00:00:00Z")[1], "01-01T00:00:40");
        assert_eq!(runs("@daily", "2026-01-01T00:00:00Z")[0], "01-01T23:00:00");
        assert_eq!(runs("0 3 * * sun", "2026-01-01T00:00:00Z")[0], "01-04T02:00:00");
        assert!(runs("0 3 30 2 *", "2026-01-01T00:00:00Z").is_empty());
    }
}
