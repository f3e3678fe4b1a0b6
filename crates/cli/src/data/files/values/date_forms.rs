//! Proposes values for `--date-format`.
//!
//! *Invariant*: a proposed form reads each date that the warning counts. If several do, the user
//! chooses: nothing in `2/1/2026` says which number is the month.

use crate::process::shell_word;

use super::dates;
use crate::data::files::remarks::{for_columns, listed};

/// A blank stands for each of the [`SEPARATORS`]. `%B` also reads the short name of a month.
const DAYS: [&str; 13] = [
    "%m %d %Y",
    "%d %m %Y",
    "%Y %m %d",
    "%m %d %y",
    "%d %m %y",
    "%y %m %d",
    "%d %B %Y",
    "%d %B %y",
    "%B %d %Y",
    "%Y %B %d",
    "%B %d, %Y",
    "%a, %d %B %Y",
    "%a %B %d %Y",
];
const SEPARATORS: [&str; 4] = ["/", ".", "-", " "];
const CLOCKS: [&str; 5] = ["%H:%M", "%H:%M:%S%.f", "%H:%M:%S,%f", "%I:%M %p", "%I:%M:%S %p"];
const OTHERS: [&str; 4] = ["%Y%m%d", "%Y%m%d%H%M", "%Y%m%d%H%M%S", "%a %B %d %T %Z %Y"];

/// Returns the usual forms that read `text`.
pub(super) fn fitting(text: &str) -> Vec<String> {
    let mut forms: Vec<String> = OTHERS.map(str::to_owned).into();
    forms.retain(|form| dates::fits(text, form));

    for separator in SEPARATORS.into_iter().filter(|separator| text.contains(separator)) {
        for day in DAYS.map(|day| day.replace(' ', separator)) {
            let mut whole = times().map(|time| format!("{day}{time}"));
            forms.extend(whole.find(|form| dates::fits(text, form)));
        }
    }
    forms
}

/// Returns what may follow the day. `%Z` comes last, because it would also take `PM` or an offset.
fn times() -> impl Iterator<Item = String> {
    let clocks = ["", "%z", " %Z"].into_iter().flat_map(|zone| {
        let forms = move |clock| [" ", "T", ", "].map(|gap| format!("{gap}{clock}{zone}"));
        CLOCKS.into_iter().flat_map(forms)
    });
    std::iter::once(String::new()).chain(clocks)
}

/// Returns the advice for columns whose dates all fit each of `forms`.
pub(crate) fn advice(columns: &[&str], forms: &[String]) -> String {
    let option = |form: &String| {
        let form = if form.contains(' ') { shell_word(form) } else { form.clone() };
        for_columns("--date-format", columns, &form)
    };
    match forms {
        [] => format!(
            "no usual form fits all of {}, so give --date-format for each form",
            listed(columns)
        ),
        [form] => format!("{} reads them", option(form)),
        _ => {
            let options: Vec<String> = forms.iter().map(option).collect();
            format!("choose by the order of day, month and year: {}", options.join(" or "))
        }
    }
}
