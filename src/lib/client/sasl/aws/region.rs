//! Finds the AWS region for which a request to a broker is signed.

use super::credentials::{CONFIG_FILE, read_profile};
use super::{AwsConfig, variable};
use crate::client::ClientError;

const NO_REGION: &str =
    "the broker's host name does not contain an AWS region: set sasl.aws.region or AWS_REGION";
/// A region in one of these domains is certain. In any other it may be only a part of a name that
/// someone chose.
const AWS_DOMAINS: [&str; 3] = [".amazonaws.com", ".amazonaws.com.cn", ".api.aws"];
const DIRECTIONS: [&str; 9] = [
    "central",
    "east",
    "north",
    "northeast",
    "northwest",
    "south",
    "southeast",
    "southwest",
    "west",
];

/// Returns the region, and the name of its source for errors.
pub fn find(host: &str, aws: &AwsConfig) -> Result<(String, &'static str), ClientError> {
    let host = host.trim_end_matches('.').to_ascii_lowercase();
    let in_host = host.rsplit('.').find_map(region_in);
    let is_aws_host = AWS_DOMAINS.iter().any(|domain| host.ends_with(domain));
    let regions = [
        (Some(aws.region.clone()).filter(|region| !region.is_empty()), "sasl.aws.region"),
        (if is_aws_host { in_host.clone() } else { None }, "the host name"),
        (variable("AWS_REGION"), "AWS_REGION"),
        (in_host, "the host name"),
        (variable("AWS_DEFAULT_REGION"), "AWS_DEFAULT_REGION"),
    ];
    if let Some(found) = regions.into_iter().find_map(|(region, source)| Some((region?, source))) {
        return Ok(found);
    }
    let (mut settings, _) = read_profile(CONFIG_FILE, aws)?;
    let region = settings.remove("region").ok_or(ClientError::Usage(NO_REGION))?;
    Ok((region, "the AWS config file"))
}

/// Returns the region in a DNS label such as `eu-west-1`, `us-gov-east-1` or `msk-eu-west-1-prod`.
pub fn region_in(label: &str) -> Option<String> {
    let parts: Vec<&str> = label.split('-').collect();
    let direction_at = parts
        .windows(2)
        .rposition(|pair| DIRECTIONS.contains(&pair[0]) && pair[1].parse::<u8>().is_ok())?;
    let is_area =
        |part: &str| part.len() == 2 && part.bytes().all(|byte| byte.is_ascii_lowercase());
    let prefix_len = match parts[..direction_at] {
        [.., "eusc", area] if is_area(area) => 2,
        [.., area, partition]
            if is_area(area) && (partition == "gov" || partition.starts_with("iso")) =>
        {
            2
        }
        [.., area] if is_area(area) => 1,
        _ => return None,
    };
    Some(parts[direction_at - prefix_len..direction_at + 2].join("-"))
}
