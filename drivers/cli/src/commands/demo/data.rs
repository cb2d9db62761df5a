//! The weather records that `tidings demo` publishes as its sample data. `data/README.md` names
//! their source.

use serde_json::{Value, json};

const CSV: &str = include_str!("../../../data/seattle-weather.csv");

/// One day of weather.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Day {
    pub(crate) date: &'static str,
    pub(crate) weather: &'static str,
    pub(crate) temp_max: f64,
    temp_min: f64,
    precipitation: f64,
    wind: f64,
}

impl Day {
    fn parse(line: &'static str) -> Option<Self> {
        let mut columns = line.split(',');
        let date = columns.next()?;
        let mut number = || columns.next()?.parse().ok();
        let (precipitation, temp_max, temp_min, wind) =
            (number()?, number()?, number()?, number()?);
        Some(Self {
            date,
            weather: columns.next()?,
            temp_max,
            temp_min,
            precipitation,
            wind,
        })
    }

    /// The payload of the day.
    pub(crate) fn payload(&self) -> Value {
        json!({
            "date": self.date,
            "weather": self.weather,
            "temp_max": self.temp_max,
            "temp_min": self.temp_min,
            "precipitation": self.precipitation,
            "wind": self.wind,
        })
    }
}

/// Parses all days in order, skipping other lines.
pub(crate) fn days() -> Vec<Day> {
    CSV.lines().skip(1).filter_map(Day::parse).collect()
}

/// Returns the index of the day that exactly matches `payload`.
pub(crate) fn which(days: &[Day], payload: &Value) -> Option<usize> {
    let date = payload.get("date")?.as_str()?;
    let at = days.binary_search_by(|day| day.date.cmp(date)).ok()?;
    (days[at].payload() == *payload).then_some(at)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_day_is_unique() {
        let days = days();
        assert_eq!(days.len(), 1461);
        assert_eq!(
            (days[0].date, days[1460].date),
            ("2012-01-01", "2015-12-31")
        );
        for (n, day) in days.iter().enumerate() {
            assert_eq!(which(&days, &day.payload()), Some(n));
        }
    }

    #[test]
    fn an_altered_payload_matches_no_day() {
        let days = days();
        let mut payload = days[7].payload();
        payload["wind"] = json!(99.0);
        assert_eq!(which(&days, &payload), None);
        assert_eq!(which(&days, &json!("2012-01-01")), None);
    }
}
