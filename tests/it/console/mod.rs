//! The HTML of `klog console`. `tests/clients/console` tests it in a browser.

mod dead_letters;
mod login;
mod outage;
mod queries;
