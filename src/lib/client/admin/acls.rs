//! Admin calls for ACLs.

use super::batch::{Change, Results, WEIGHT_MAX};
use super::{Admin, ClientError, ItemResults, not_controller_in};
use crate::client::Recipient;
use crate::protocol::api::k29_describe_acls::{DescribeAclsRequest, ResponseResource};
use crate::protocol::api::k30_create_acls::{
    CreateAclsRequest, CreateAclsResponse, RequestCreation,
};
use crate::protocol::api::k31_delete_acls::{
    DeleteAclsRequest, DeleteAclsResponse, RequestFilter, ResponseFilterResult,
};
use crate::security::{
    Acl, AclEntry, AclOperation, PatternFilter, PatternType, Permission, ResourceKind,
};

/// The filter value that matches any resource type, operation or permission.
const ANY: i8 = 1;
/// The number of filters in a DeleteAcls request. Kafka's controller compares each filter with all
/// ACLs, and handles no heartbeat meanwhile, so a large request gets brokers fenced.
const FILTERS_MAX: usize = 25;

struct Creation(Acl);

struct Deletion(Acl);

impl Admin {
    /// Returns all ACLs, sorted.
    pub async fn describe_acls(&self) -> Result<Vec<Acl>, ClientError> {
        let request = DescribeAclsRequest {
            resource_type_filter: ANY,
            pattern_type_filter: PatternFilter::Any.number(),
            operation: ANY,
            permission_type: ANY,
            ..DescribeAclsRequest::default()
        };
        let attempt = async || {
            let response = self.client.request(Recipient::Any, &request).send().await?;
            ClientError::check(
                || "ACLs".to_owned(),
                response.error_code,
                response.error_message.clone(),
            )?;
            Ok(response)
        };
        let response = self.client.retry("DescribeAcls", attempt).await?;
        let mut acls: Vec<Acl> = response.resources.into_iter().flat_map(resource_acls).collect();
        acls.sort();
        Ok(acls)
    }

    /// Creates ACLs. Creating one that already exists succeeds.
    pub async fn create_acls(&self, acls: &[Acl]) -> Result<ItemResults<Acl, ()>, ClientError> {
        let creations: Vec<Creation> = acls.iter().cloned().map(Creation).collect();
        let outcomes = self.send_changes(&creations, false).await?;
        Ok(acls.iter().cloned().zip(outcomes.into_iter().map(|it| it.result)).collect())
    }

    /// Deletes the ACLs that match these exactly, in small requests.
    ///
    /// A resource loses its allow ACLs before its deny ACLs, so no state in between allows more.
    /// The ACLs that the caller may need for these requests are deleted last, and together.
    pub async fn delete_acls(&self, acls: &[Acl]) -> Result<ItemResults<Acl, ()>, ClientError> {
        let mut order = Vec::from_iter(0..acls.len());
        order.sort_by_key(|index| {
            let acl = &acls[*index];
            (is_deleted_last(acl), acl.rule.permission == Permission::Deny)
        });
        let deletions = Vec::from_iter(order.iter().map(|index| Deletion(acls[*index].clone())));
        let (first, last) =
            deletions.split_at(deletions.partition_point(|it| !is_deleted_last(&it.0)));

        let mut results: Results<()> = Vec::with_capacity(acls.len());
        for part in [first, last] {
            match self.send_changes(part, false).await {
                Ok(outcomes) => results.extend(outcomes.into_iter().map(|it| it.result)),
                Err(error) if results.is_empty() => return Err(error),
                Err(error) => results.extend(part.iter().map(|_| Err(error.duplicate()))),
            }
        }
        let mut results = Vec::from_iter(order.into_iter().zip(results));
        results.sort_by_key(|(index, _)| *index);
        Ok(acls.iter().cloned().zip(results.into_iter().map(|(_, result)| result)).collect())
    }
}

/// Returns whether `acl` can give the right to delete ACLs, or can restrict one that does.
fn is_deleted_last(acl: &Acl) -> bool {
    acl.kind == ResourceKind::Cluster
        && (acl.rule.permission == Permission::Deny
            || matches!(acl.rule.operation, AclOperation::All | AclOperation::Alter))
}

impl Change for Creation {
    type Request = CreateAclsRequest;
    type Output = ();

    fn subject(&self) -> String {
        "ACL".to_owned()
    }

    fn request(batch: &[&Self], _: i32, _: bool) -> CreateAclsRequest {
        let creation = |Creation(acl): &Creation| RequestCreation {
            resource_type: acl.kind.number(),
            resource_name: acl.name.clone(),
            resource_pattern_type: acl.pattern.number(),
            principal: acl.rule.principal.clone(),
            host: acl.rule.host.clone(),
            operation: acl.rule.operation.number(),
            permission_type: acl.rule.permission.number(),
        };
        CreateAclsRequest { creations: batch.iter().copied().map(creation).collect() }
    }

    fn error_code(response: &CreateAclsResponse) -> i16 {
        not_controller_in(response.results.iter().map(|result| result.error_code))
    }

    fn results(batch: &[&Self], response: CreateAclsResponse) -> Results<()> {
        let results = response.results.into_iter();
        by_position(batch.len(), results.map(|result| (result.error_code, result.error_message)))
    }
}

impl Change for Deletion {
    type Request = DeleteAclsRequest;
    type Output = ();

    fn weight(&self) -> usize {
        if is_deleted_last(&self.0) { 1 } else { WEIGHT_MAX / FILTERS_MAX }
    }

    fn subject(&self) -> String {
        "ACL".to_owned()
    }

    fn request(batch: &[&Self], _: i32, _: bool) -> DeleteAclsRequest {
        let filter = |Deletion(acl): &Deletion| RequestFilter {
            resource_type_filter: acl.kind.number(),
            resource_name_filter: Some(acl.name.clone()),
            pattern_type_filter: acl.pattern.number(),
            principal_filter: Some(acl.rule.principal.clone()),
            host_filter: Some(acl.rule.host.clone()),
            operation: acl.rule.operation.number(),
            permission_type: acl.rule.permission.number(),
        };
        DeleteAclsRequest { filters: batch.iter().copied().map(filter).collect() }
    }

    fn error_code(response: &DeleteAclsResponse) -> i16 {
        not_controller_in(response.filter_results.iter().map(|result| result.error_code))
    }

    fn results(batch: &[&Self], response: DeleteAclsResponse) -> Results<()> {
        let outcome = |result: ResponseFilterResult| {
            let failed = result.matching_acls.into_iter().find(|acl| acl.error_code != 0);
            failed.map_or((result.error_code, result.error_message), |acl| {
                (acl.error_code, acl.error_message)
            })
        };
        by_position(batch.len(), response.filter_results.into_iter().map(outcome))
    }
}

/// Checks the first `count` codes and messages of a response.
fn by_position(
    count: usize,
    mut results: impl Iterator<Item = (i16, Option<String>)>,
) -> Results<()> {
    let mut checked = Vec::with_capacity(count);
    for _ in 0..count {
        checked.push(ClientError::check_item(|| "ACL".to_owned(), results.next()));
    }
    checked
}

/// Returns a resource's ACLs, except those with values that this client does not know.
fn resource_acls(resource: ResponseResource) -> Vec<Acl> {
    let kind = ResourceKind::of_number(resource.resource_type);
    let pattern = PatternType::of_number(resource.pattern_type);
    let Some((kind, pattern)) = kind.zip(pattern) else { return Vec::new() };
    let name = resource.resource_name;
    let acls = resource.acls.into_iter().filter_map(|acl| {
        let operation = AclOperation::of_number(acl.operation)?;
        let permission = Permission::of_number(acl.permission_type)?;
        let rule = AclEntry { principal: acl.principal, host: acl.host, operation, permission };
        Some(Acl { kind, name: name.clone(), pattern, rule })
    });
    acls.collect()
}
