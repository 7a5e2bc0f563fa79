//! Pure: labels with which a job runs by the clock.

use std::time::Duration;

use croner::Cron;
use croner::parser::{CronParser, FixedTimeRule, Year};
use jiff::tz::TimeZone;

use super::value::{self, BadLabel, Labels};
use crate::clock::Timestamp;
use crate::moment;
use crate::service::ServiceSpec;

pub const SCHEDULE_LABEL: &str = "swarmnet.schedule";
pub const TIMEZONE_LABEL: &str = "swarmnet.schedule.timezone";
/// Longest expression: lists of all minutes and hours fit.
const EXPRESSION_LENGTH_MAX: usize = 512;

/// Beginnings of the forms of Go's cron library, which users of swarm-cronjob know.
const EVERY: &str = "@every ";
const ZONE_PREFIXES: [&str; 2] = ["CRON_TZ=", "TZ="];

/// Times at which a job runs.
#[derive(Clone, Debug)]
pub enum Schedule {
    Cron(Box<Cron>, TimeZone),
    /// Time from the start of one run to the start of the next.
    Every(Duration),
}

impl Schedule {
    /// Returns `None` without the label.
    ///
    /// # Errors
    /// `BadLabel` for the first wrong value.
    pub fn read(labels: &Labels) -> Result<Option<Self>, BadLabel> {
        let expected = "a time zone such as Europe/Berlin";
        let zone = value::read(labels, TIMEZONE_LABEL, expected, |name| TimeZone::get(name).ok())?;
        let expected =
            "a cron expression such as 0 3 * * * (minute, hour, day, month, weekday) or @daily";
        value::read(labels, SCHEDULE_LABEL, expected, |text| {
            let Some(rest) = ZONE_PREFIXES.iter().find_map(|prefix| text.strip_prefix(prefix))
            else {
                return Self::parse(text, zone.unwrap_or(TimeZone::UTC));
            };
            let (name, expression) = rest.split_once(' ')?;
            Self::parse(expression.trim(), TimeZone::get(name).ok()?)
        })
    }

    fn parse(text: &str, zone: TimeZone) -> Option<Self> {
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
    pub fn next_after(&self, last: Timestamp) -> Option<Timestamp> {
        let last = jiff::Timestamp::from_second(last.0.div_euclid(1_000_000_000)).ok()?;
        let next = match self {
            Self::Cron(cron, zone) => cron
                .find_next_occurrence(&last.to_zoned_datetime(zone.clone()), false)
                .ok()?
                .timestamp(),
            Self::Every(period) => last.checked_add(*period).ok()?,
        };
        i64::try_from(next.as_nanosecond()).ok().map(Timestamp)
    }
}

/// True if the schedule begins with `@every` or a time zone.
pub fn has_prefix(labels: &Labels) -> bool {
    let text = labels.get(SCHEDULE_LABEL).map_or("", |text| text.trim());
    ZONE_PREFIXES.iter().chain([&EVERY]).any(|prefix| text.starts_with(prefix))
}

/// True for a job that runs by the clock, and not at each update.
pub fn is_scheduled(spec: &ServiceSpec) -> bool {
    spec.mode.is_job() && spec.labels.contains_key(SCHEDULE_LABEL)
}

/// True if both have the same expression and time zone.
pub fn is_same(a: &Labels, b: &Labels) -> bool {
    [SCHEDULE_LABEL, TIMEZONE_LABEL].iter().all(|label| a.get(*label) == b.get(*label))
}

pub(super) fn check(spec: &ServiceSpec) -> Result<(), BadLabel> {
    let Some(schedule) = Schedule::read(&spec.labels)? else { return Ok(()) };
    if !spec.mode.is_job() {
        let reason = "only for the modes replicated-job and global-job";
        return Err(BadLabel::new(SCHEDULE_LABEL, reason));
    }
    let never = || BadLabel::new(SCHEDULE_LABEL, "this date does not exist");
    schedule.next_after(Timestamp::UNSET).map(drop).ok_or_else(never)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the next three runs in Berlin, as month, day and time in UTC.
    fn runs(expression: &str, after: &str) -> Vec<String> {
        let labels = [(SCHEDULE_LABEL, expression), (TIMEZONE_LABEL, "Europe/Berlin")];
        let labels = labels.map(|(label, text)| (label.to_owned(), text.to_owned())).into();
        let schedule = Schedule::read(&labels).unwrap().unwrap();
        let times =
            std::iter::successors(Timestamp::from_rfc3339(after), |at| schedule.next_after(*at));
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
    fn the_forms_of_swarm_cronjob_are_read() {
        assert_eq!(runs("@every 1h30m", "2026-01-01T00:00:00.2Z")[1], "01-01T03:00:00");
        assert_eq!(
            runs("CRON_TZ=Asia/Tokyo 0 0 3 * * *", "2026-01-01T00:00:00Z")[0],
            "01-01T18:00:00"
        );
        for wrong in ["@every 0s", "@every day", "CRON_TZ=Nowhere @daily", "TZ=UTC"] {
            assert!(
                Schedule::read(&[(SCHEDULE_LABEL.into(), wrong.into())].into()).is_err(),
                "{wrong}"
            );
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
