//! Pure: one change of every kind, and tables, with every field filled.

use std::sync::Arc;

use swarmnet_model::{
    CallId, DesiredState, RecentCalls, Reply, Role, SlotRecord, Tables, Timestamp,
};

use super::stored_objects::{
    VERSION, attached, attachment, cluster, description, endpoint_spec, file_object, generic,
    labels, member, network, node, node_network, node_status, service, service_endpoint, task,
    task_status, update_status,
};
use crate::store::Change;

/// Every kind of change, in the order of their definition.
pub(super) fn every_change() -> Vec<Change> {
    let (node_id, task_id) = (node().id, task().id);
    let (service_id, network_id, mesh) = (service().id, network().id, Some(attachment()));
    vec![
        Change::PutCluster { cluster: Box::new(cluster()), expected: Some(VERSION) },
        Change::CreateNode(Box::new(node())),
        Change::UpdateNode { node: Box::new(node()), expected: VERSION },
        Change::SetNodeIdentity { id: node_id.clone(), role: Role::Manager, keys: node().keys },
        Change::SetManager { id: node_id.clone(), member: Some(member()) },
        Change::RemoveNode { id: node_id.clone() },
        Change::DescribeNode { id: node_id.clone(), description: Box::new(description()) },
        Change::SetNodeStatus { id: node_id.clone(), status: node_status() },
        Change::CreateNetwork(Box::new(network())),
        Change::RemoveNetwork { id: network_id },
        Change::CreateNodeNetwork(Box::new(node_network())),
        Change::RemoveNodeNetwork { id: node_network().id },
        Change::CreateService(Box::new(service())),
        Change::UpdateService { service: Box::new(service()), expected: VERSION },
        Change::MarkServiceRemoved { id: service_id.clone() },
        Change::RemoveService { id: service_id.clone() },
        Change::SetServiceEndpoint {
            id: service_id.clone(),
            spec_version: VERSION,
            endpoint: Box::new(service_endpoint()),
        },
        Change::SetUpdateStatus {
            id: service_id,
            spec_version: VERSION,
            status: Some(update_status()),
        },
        Change::CreateTask(Box::new(task())),
        Change::AllocateTask { id: task_id.clone(), attachments: vec![attachment()], mesh },
        Change::AssignTask {
            id: task_id.clone(),
            node_id: node_id.clone(),
            message: "message".to_owned(),
            generic: generic(),
            ports: endpoint_spec().ports,
        },
        Change::RejectTask { id: task_id.clone() },
        Change::ExplainTask {
            id: task_id.clone(),
            message: "message".to_owned(),
            err: Some("error".to_owned()),
        },
        Change::SetDesiredState { id: task_id.clone(), desired: DesiredState::Remove },
        Change::ReportTask { id: task_id.clone(), node_id, status: Box::new(task_status()) },
        Change::EndTask { id: task_id.clone(), status: Box::new(task_status()) },
        Change::RemoveTask { id: task_id },
        Change::PutAttached { container: Box::new(attached()), expected: Some(VERSION) },
        Change::RemoveAttached { id: attached().id },
        Change::CreateFileObject(Box::new(file_object())),
        Change::UpdateFileObject {
            id: file_object().id,
            expected: VERSION,
            labels: labels("secret"),
            data: file_object().revisions.into_values().next(),
        },
        Change::RemoveFileObject { id: file_object().id },
        Change::RecordSlot { id: task().id, history: Box::default(), record: Some(slot_record()) },
    ]
}

fn slot_record() -> SlotRecord {
    let mut record = SlotRecord::default();
    record.add_restart(Timestamp(1), 3);
    record.add_failure(&node().id, Timestamp(2));
    record
}

/// Returns tables with an object in each.
pub(super) fn tables() -> Tables {
    Tables {
        version: VERSION,
        cluster: Some(Arc::new(cluster())),
        nodes: [(node().id, Arc::new(node()))].into_iter().collect(),
        networks: [(network().id, Arc::new(network()))].into_iter().collect(),
        node_networks: [(node_network().id, Arc::new(node_network()))].into_iter().collect(),
        services: [(service().id, Arc::new(service()))].into_iter().collect(),
        tasks: imbl::OrdMap::unit(task().id, Arc::new(task())).into(),
        attached: [(attached().id, Arc::new(attached()))].into_iter().collect(),
        file_objects: [Arc::new(file_object())].into_iter().collect(),
        calls: calls(),
    }
}

fn calls() -> RecentCalls {
    let mut calls = RecentCalls::default();
    calls.note(CallId::from_text("call"), Reply::Created("id".to_owned()), VERSION);
    calls
}
