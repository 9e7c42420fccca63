//! Infers plausible values from the name of a field.
//!
//! Hosts and email addresses use the domains that RFC 2606 reserves, so that a consumer that acts
//! on generated records reaches nobody.

use std::collections::HashMap;
use std::sync::Arc;

use fake::Fake;
use fake::faker::address::en as address;
use fake::faker::company::en as company;
use fake::faker::internet::en as internet;
use fake::faker::lorem::en as lorem;
use fake::faker::name::en as person;
use fake::rand::SeedableRng as _;
use fake::rand::rngs::SmallRng;

use super::random::{DAY_MS, DAY_SECONDS, Moment};
use super::text::{DATE, DATE_TIME, Text};

const POOL_LEN: u64 = 4096;
const PERSONS: &[&str] = &[
    "user",
    "customer",
    "person",
    "employee",
    "author",
    "owner",
    "contact",
    "member",
    "buyer",
    "seller",
    "sender",
    "recipient",
    "patient",
    "driver",
    "student",
    "full",
    "display",
    "holder",
];
const COMPANIES: &[&str] = &[
    "company",
    "organization",
    "organisation",
    "org",
    "merchant",
    "vendor",
    "supplier",
    "brand",
    "employer",
    "manufacturer",
    "store",
    "shop",
];
const PRODUCTS: &[&str] = &["product", "item", "article"];
/// With these words, a `time` is a duration.
const DURATIONS: &[&str] = &[
    "response",
    "load",
    "elapsed",
    "processing",
    "wait",
    "view",
    "cpu",
    "lead",
    "total",
    "run",
    "execution",
    "watch",
    "dwell",
    "duration",
    "latency",
];
const UNITS: &[&str] =
    &["ms", "millis", "us", "micros", "ns", "nanos", "s", "sec", "seconds", "utc", "epoch"];

/// The name of a field as lowercase words in the singular.
pub(super) struct FieldName {
    words: Vec<String>,
    /// The name of the field or type that contains it.
    parent: Vec<String>,
}

/// The range and the fraction digits of a typical number.
#[derive(Clone, Copy)]
pub(super) struct TypicalRange {
    pub min: f64,
    pub max: f64,
    pub scale: u32,
}

/// The lists of strings that `fake` has produced. They do not depend on the seed.
#[derive(Default)]
pub(super) struct Pools(HashMap<&'static str, Arc<[String]>>);

impl Pools {
    fn get(&mut self, name: &'static str, entry: fn(&mut SmallRng) -> String) -> Arc<[String]> {
        let fill = || (0..POOL_LEN).map(|at| entry(&mut SmallRng::seed_from_u64(at))).collect();
        self.0.entry(name).or_insert_with(fill).clone()
    }

    fn text(&mut self, name: &'static str, entry: fn(&mut SmallRng) -> String) -> Text {
        Text::Pool(self.get(name, entry))
    }

    pub fn word(&mut self) -> Text {
        self.text("word", |rng| lorem::Word().fake_with_rng(rng))
    }
}

impl FieldName {
    pub fn new(name: &str, parent: &str) -> FieldName {
        FieldName { words: words_of(name), parent: words_of(parent) }
    }

    pub fn is_id(&self) -> bool {
        matches!(self.last(), "id" | "uuid" | "guid" | "uid" | "key")
    }

    /// Returns whether the name is `id` alone.
    pub fn is_own_id(&self) -> bool {
        self.words == ["id"]
    }

    pub fn ends_with(&self, word: &str) -> bool {
        self.last() == word
    }

    /// Returns whether the name is `name` alone, at the top level or in a person.
    pub fn is_bare_name(&self) -> bool {
        self.words == ["name"] && PERSONS.contains(&self.owner())
    }

    pub fn moment(&self) -> Moment {
        if self.has(&["birth", "dob", "birthday", "birthdate", "born"]) {
            Moment::Birth
        } else if self.has(&["expire", "expiry", "expiration", "due", "until", "deadline"]) {
            Moment::Future
        } else {
            Moment::Now
        }
    }

    /// If an integer of this name is a time, returns how many of its unit a day has. The first that
    /// the field can hold applies.
    pub fn time_units(&self) -> &'static [i64] {
        match self.last() {
            _ if !self.is_time() => &[],
            "s" | "sec" | "second" => &[DAY_SECONDS],
            "us" | "micro" => &[1000 * DAY_MS],
            "ns" | "nano" => &[1_000_000 * DAY_MS],
            _ => &[DAY_MS, DAY_SECONDS],
        }
    }

    pub fn typical_range(&self) -> Option<TypicalRange> {
        let range = |min, max, scale| Some(TypicalRange { min, max, scale });
        // The last word decides, as in `price_cents` and `order_count`, unless it says nothing.
        self.words.iter().rev().find_map(|word| match word.as_str() {
            "id" | "key" | "number" => range(1.0, 99_999.0, 0),
            "cent" | "minor" => range(100.0, 50_000.0, 0),
            "price" | "amount" | "total" | "subtotal" | "cost" | "revenue" => range(1.0, 500.0, 2),
            "fee" | "tax" | "discount" | "tip" | "shipping" => range(0.0, 30.0, 2),
            "balance" => range(0.0, 10_000.0, 2),
            "salary" | "income" => range(20_000.0, 150_000.0, 0),
            "quantity" | "qty" | "unit" => range(1.0, 10.0, 0),
            "count" | "retry" | "attempt" | "version" => range(1.0, 20.0, 0),
            "age" => range(18.0, 80.0, 0),
            "rating" | "star" | "priority" => range(1.0, 5.0, 1),
            "percent" | "percentage" | "pct" | "score" | "humidity" | "battery" => {
                range(0.0, 100.0, 1)
            }
            "ratio" | "rate" | "probability" | "confidence" => range(0.0, 1.0, 3),
            "lat" | "latitude" => range(-90.0, 90.0, 5),
            "lon" | "lng" | "longitude" => range(-180.0, 180.0, 5),
            "temperature" | "temp" | "celsius" => range(-10.0, 35.0, 1),
            "duration" | "latency" | "elapsed" => range(1.0, 2000.0, 1),
            "weight" | "height" | "speed" | "distance" => range(1.0, 200.0, 1),
            "port" => range(1024.0, 65_535.0, 0),
            "zip" | "zipcode" => range(10_000.0, 99_999.0, 0),
            "year" => range(1990.0, 2026.0, 0),
            "month" => range(1.0, 12.0, 0),
            "day" => range(1.0, 28.0, 0),
            "hour" => range(0.0, 23.0, 0),
            "minute" | "second" => range(0.0, 59.0, 0),
            _ => None,
        })
    }

    /// Returns the strings that the name suggests.
    pub fn text(&self, pools: &mut Pools) -> Option<Text> {
        if self.is_time() {
            let is_date =
                self.has(&["date", "dob", "birthday", "birthdate"]) && !self.has(&["time"]);
            return Some(Text::Time(self.moment(), if is_date { DATE } else { DATE_TIME }.into()));
        }
        // `first_name` and `firstname` are the same, and the longer match wins over `name`.
        let last_two = self.words[self.words.len().saturating_sub(2)..].concat();
        self.text_of(&last_two, pools).or_else(|| self.text_of(self.last(), pools))
    }

    /// Returns the strings of a JSON Schema `format`, or of a word in a name.
    pub fn text_of(&self, word: &str, pools: &mut Pools) -> Option<Text> {
        if let Some(text) = self.person_text(word, pools).or_else(|| place_text(word, pools)) {
            return Some(text);
        }
        let digits = |count| Text::repeat("0123456789", count..=count);
        let hex = |count| Text::repeat("0123456789abcdef", count..=count);
        Some(match word {
            "date-time" => Text::Time(self.moment(), DATE_TIME.into()),
            "date" => Text::Time(self.moment(), DATE.into()),
            "time" => Text::Time(self.moment(), "%H:%M:%SZ".into()),
            "duration" => Text::Integer(1..=59).between("PT", "M"),
            "id" | "uuid" | "guid" | "uid" | "key" => Text::Uuid,
            "url" | "uri" | "iri" | "link" | "href" | "website" | "referrer" | "referer"
            | "uri-reference" | "iri-reference" | "uri-template" => {
                pools.word().between("https://example.com/", "")
            }
            "path" | "page" | "endpoint" | "route" | "json-pointer" => {
                pools.word().between("/", "")
            }
            "relative-json-pointer" => pools.word().between("0/", ""),
            "host" | "hostname" | "domain" | "idn-hostname" => {
                pools.word().between("", ".example.com")
            }
            // RFC 5737 and RFC 3849 reserve these addresses for documentation.
            "ip" | "ipv4" | "ipaddress" | "ipaddr" | "remoteaddr" => Text::Sequence(vec![
                Text::one_of(&["192.0.2.", "198.51.100.", "203.0.113."]),
                Text::Integer(1..=254),
            ]),
            "ipv6" | "ipv6address" => hex(4).between("2001:db8::", ""),
            "mac" | "macaddress" => {
                pools.text("mac", |rng| internet::MACAddress().fake_with_rng(rng))
            }
            "useragent" => pools.text("agent", |rng| internet::UserAgent().fake_with_rng(rng)),
            // These numbers are reserved for fiction.
            "phone" | "phonenumber" | "mobile" | "telephone" | "fax" => {
                Text::Sequence(vec![Text::Integer(201..=989).between("+1", "55501"), digits(2)])
            }
            "currency" | "currencycode" => {
                Text::one_of(&["USD", "EUR", "GBP", "JPY", "CHF", "CAD"])
            }
            "language" | "lang" | "languagecode" => Text::one_of(&["en", "de", "fr", "es", "ja"]),
            "locale" => Text::one_of(&["en-US", "en-GB", "de-DE", "fr-FR", "es-ES", "ja-JP"]),
            "status" => Text::one_of(&["new", "pending", "active", "completed", "failed"]),
            "level" | "severity" => Text::one_of(&["DEBUG", "INFO", "INFO", "WARN", "ERROR"]),
            "paymentmethod" => Text::one_of(&["card", "transfer", "wallet", "invoice"]),
            "method" => Text::one_of(&["GET", "GET", "POST", "PUT", "DELETE"]),
            "color" | "colour" => Text::one_of(&["red", "green", "blue", "black", "white"]),
            "sku" | "code" | "reference" | "ref" => Text::Sequence(vec![
                Text::repeat("ABCDEFGHKLMNPRSTX", 3..=3).between("", "-"),
                digits(4),
            ]),
            "number" => digits(8),
            "hash" | "token" | "checksum" | "digest" | "password" | "secret" => hex(32),
            "byte" | "base64" => Text::base64(),
            "version" => Text::Sequence(vec![
                Text::Integer(1..=3).between("", "."),
                Text::Integer(0..=9).between("", ".0"),
            ]),
            "price" | "amount" | "total" | "cost" | "balance" => {
                Text::Sequence(vec![Text::Integer(1..=499).between("", "."), digits(2)])
            }
            "description" | "comment" | "message" | "text" | "note" | "body" | "summary"
            | "reason" | "content" | "bio" => {
                pools.text("sentence", |rng| lorem::Sentence(4..10).fake_with_rng(rng))
            }
            "jobtitle" | "job" | "profession" | "occupation" => {
                pools.text("job", |rng| company::Profession().fake_with_rng(rng))
            }
            "category" | "industry" | "department" => {
                pools.text("industry", |rng| company::Industry().fake_with_rng(rng))
            }
            _ if COMPANIES.contains(&word) => {
                pools.text("company", |rng| company::CompanyName().fake_with_rng(rng))
            }
            _ if PRODUCTS.contains(&word) || matches!(word, "title" | "subject") => {
                pools.text("product", |rng| company::CatchPhrase().fake_with_rng(rng))
            }
            "name" => return self.name_text(pools),
            _ => return None,
        })
    }

    /// Returns whether the name is known to hold a person's or a place's details.
    pub fn is_personal(&self, pools: &mut Pools) -> bool {
        let last_two = self.words[self.words.len().saturating_sub(2)..].concat();
        let is_named_person = self.last() == "name" && PERSONS.contains(&self.owner());
        is_named_person
            || [last_two.as_str(), self.last()].into_iter().any(|word| {
                self.person_text(word, pools).is_some() || place_text(word, pools).is_some()
            })
    }

    /// Returns what a `name` is the name of.
    fn owner(&self) -> &str {
        let before = self.words.iter().rev().nth(1);
        before.or(self.parent.last()).map_or("user", String::as_str)
    }

    fn name_text(&self, pools: &mut Pools) -> Option<Text> {
        let owner = self.owner();
        if COMPANIES.contains(&owner) || PRODUCTS.contains(&owner) {
            return self.text_of(owner, pools);
        }
        let is_person = PERSONS.contains(&owner) || self.words.len() == 1;
        let place = place_text(owner, pools);
        place.or_else(|| if is_person { self.person_text("fullname", pools) } else { None })
    }

    fn person_text(&self, word: &str, pools: &mut Pools) -> Option<Text> {
        let pool = match word {
            "firstname" | "givenname" | "forename" => pools.get("first", |rng| names(rng).0),
            "lastname" | "surname" | "familyname" => pools.get("last", |rng| names(rng).1),
            "fullname" | "author" | "customer" => pools.get("full", |rng| {
                let (first, last) = names(rng);
                format!("{first} {last}")
            }),
            "username" | "user" | "login" | "nickname" | "handle" => pools.get("login", login),
            "email" | "emailaddress" | "mail" | "idn-email" => {
                pools.get("email", |rng| login(rng) + "@example.com")
            }
            _ => return None,
        };
        // The buyer and the seller of a record are two persons.
        let offset = self.parent.concat().bytes().map(usize::from).sum();
        Some(Text::Person(pool, offset))
    }

    fn is_time(&self) -> bool {
        let is_unit = |word: &str| UNITS.iter().any(|unit| singular(unit) == word);
        let last = self.words.iter().rfind(|word| !is_unit(word)).map_or("", String::as_str);
        let is_time = matches!(
            last,
            "at" | "time"
                | "timestamp"
                | "ts"
                | "date"
                | "datetime"
                | "created"
                | "updated"
                | "modified"
                | "dob"
                | "birthday"
                | "birthdate"
                | "birth"
                | "deadline"
                | "until"
        );
        is_time && !(last == "time" && self.has(DURATIONS))
    }

    fn last(&self) -> &str {
        self.words.last().map_or("", String::as_str)
    }

    fn has(&self, words: &[&str]) -> bool {
        self.words.iter().any(|word| words.contains(&word.as_str()))
    }
}

fn place_text(word: &str, pools: &mut Pools) -> Option<Text> {
    Some(match word {
        "city" | "town" => pools.text("city", |rng| address::CityName().fake_with_rng(rng)),
        "country" => pools.text("country", |rng| address::CountryName().fake_with_rng(rng)),
        "countrycode" => pools.text("iso", |rng| address::CountryCode().fake_with_rng(rng)),
        "province" => pools.text("state", |rng| address::StateName().fake_with_rng(rng)),
        "zip" | "zipcode" | "postcode" | "postalcode" => Text::Integer(10_000..=99_999),
        "timezone" | "tz" => pools.text("zone", |rng| address::TimeZone().fake_with_rng(rng)),
        "street" | "address" | "streetaddress" | "addressline" | "line1" => Text::Sequence(vec![
            Text::Integer(1..=999).between("", " "),
            pools.text("street", |rng| address::StreetName().fake_with_rng(rng)),
        ]),
        _ => return None,
    })
}

fn names(rng: &mut SmallRng) -> (String, String) {
    (person::FirstName().fake_with_rng(rng), person::LastName().fake_with_rng(rng))
}

fn login(rng: &mut SmallRng) -> String {
    let (first, last) = names(rng);
    format!("{first}.{last}").to_lowercase().replace(|c: char| c != '.' && !c.is_alphabetic(), "")
}

/// Splits `snake_case`, `kebab-case` and `camelCase`.
fn words_of(name: &str) -> Vec<String> {
    let mut spaced = String::new();
    let mut follows_lowercase = false;
    for c in name.chars() {
        if !c.is_alphanumeric() || c.is_uppercase() && follows_lowercase {
            spaced.push(' ');
        }
        if c.is_alphanumeric() {
            spaced.extend(c.to_lowercase());
        }
        follows_lowercase = c.is_lowercase();
    }
    spaced.split_whitespace().map(singular).collect()
}

fn singular(word: &str) -> String {
    if let Some(stem) = word.strip_suffix("ies") {
        return format!("{stem}y");
    }
    let stem = match word.strip_suffix("es") {
        Some(stem) if stem.ends_with("ss") => stem,
        _ if word.len() <= 2 || word.ends_with("ss") || word.ends_with("us") => word,
        _ => word.strip_suffix('s').unwrap_or(word),
    };
    stem.to_owned()
}
