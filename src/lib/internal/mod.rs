//! What the binary, tests, benchmarks and fuzzers use beyond the public API. Any release may change
//! it.
//!
//! The modules mirror the real ones. List only what is used, so that the compiler finds dead code.

pub mod broker {
    pub use crate::broker::api::node::Node;
    pub use crate::broker::runtime::pool::prepare_workers;
    pub use crate::broker::state::peers::Peers;
    pub use crate::broker::storage::partition::Partition;

    pub mod controller {
        pub use crate::broker::controller::{ClusterImage, Command, Partition, Record, Topic};
    }

    pub mod coordinator {
        pub mod txn {
            pub use crate::broker::coordinator::txn::{TxnResult, TxnState};
        }
    }

    pub mod inspect {
        pub use crate::broker::inspect::{
            BatchHeader, Corrupted, DataDir, DataDirError, FoundBatch, Partition, Piece, Repaired,
            Verified, awaiting_repair, corrupt, data_dir, partitions, repair, repair_data_dir,
            scan, verify, verify_data_dir, verify_journal,
        };
    }

    pub mod log {
        pub use crate::broker::log::{
            DataDir, Log, LogConfig, RecoveryParams, Shutdown, ValidBatch, validate,
        };
    }

    pub mod peer {
        pub use crate::broker::peer::{
            AcceptedPeer, FaultGate, HandshakeConfig, HandshakeError, PeerConnection,
            PeerConnectionClass, PeerError, Secret, admit,
        };
    }

    pub mod quorum {
        pub use crate::broker::quorum::{Output, Quorum, QuorumConfig};
    }

    pub mod replica {
        pub use crate::broker::replica::{Acks, Outcome};
    }
}

pub mod client {
    pub use crate::client::address_map::with_port;
    pub use crate::client::concurrent::{concurrently, try_concurrently};
    pub use crate::client::consumer::{CONSUMER_PROTOCOL, StoredBatch};
    pub use crate::client::internal_topics::{GROUPS_TOPIC, TRANSACTIONS_TOPIC};
    pub use crate::client::security::{ignored_login_options, login_module_properties};
    pub use crate::protocol::api::k19_create_topics::TOPIC_DEFAULTS;
    pub use crate::security::CLUSTER_NAME;
}

pub mod cluster {
    pub use crate::broker::fault::{FaultSpec, LAUNCHER_CLIENT_ID};
    pub use crate::cluster::definition::compose::sensitive_node_configs;
    pub use crate::cluster::definition::description::{Description, NODES_MAX, numbered};
    pub use crate::cluster::definition::options::OptionChange;
    pub use crate::cluster::faults::heal::heal;
    pub use crate::cluster::faults::network::DELAY_MS_MAX;
    pub use crate::cluster::faults::pause::admit_launcher;
    pub use crate::cluster::faults::requests::{
        add_request_fault, remove_request_faults, request_faults,
    };
    pub use crate::cluster::faults::trace::{RequestTrace, TraceEvent};
    #[cfg(feature = "console")]
    pub use crate::cluster::lifecycle::apply::NotApplied;
    pub use crate::cluster::lifecycle::command::{CommandOutcome, run};
    pub use crate::cluster::lifecycle::keep_topics::KeepTopicsOutcome;
    pub use crate::cluster::lifecycle::log_maintenance::{
        LogAction, MaintainedReplica, maintain_logs,
    };
    pub use crate::cluster::lifecycle::membership::PlannedReassignment;
    pub use crate::cluster::lifecycle::rejoin::OpenClients;
    pub use crate::cluster::lifecycle::services::{ServiceStatus, schema_id_file};
    pub use crate::cluster::lifecycle::temporary::{
        follow_owner, follow_owner_as_service, temporary_clusters,
    };
    pub use crate::cluster::lifecycle::traffic::{TrafficEvent, TrafficStatus};
    pub use crate::cluster::lifecycle::up::NODES_DEFAULT;
    pub use crate::cluster::monitor::catch_up::spread_leaders;
    pub use crate::cluster::monitor::probe::{
        NodeAddress, produce as produce_probe_record, topic_name as probe_topic_name,
    };
    pub use crate::cluster::monitor::status::{NodeStatus, Role, stranded};
    pub use crate::cluster::monitor::watch::Change;
    pub use crate::cluster::positions::PositionCheck;
    pub use crate::cluster::security::credentials::USER as GENERATED_USER;
    pub use crate::cluster::security::issuer::TokenIssuer;
    pub use crate::cluster::store::data_dir::{cluster_id, has_quorum, has_records};
    pub use crate::cluster::store::home::{
        DEFAULT_NAME, VARIABLE, is_absent, named_by_environment, on_lock_wait,
    };
    pub use crate::cluster::store::snapshots::{Snapshot, check_snapshot_name};
    pub use crate::cluster::store::staging::StagedData;
    pub use crate::cluster::system::signals::{ShutdownSignal, ShutdownSignals};
    pub use crate::cluster::{
        ClusterError, ClusterState, DescribedNode, Home, State, Topic, kill_all, running,
    };
    pub use crate::protocol::api::k30008_trace::{TracedPartition, TracedRequest};

    #[cfg(feature = "console")]
    pub mod containers {
        pub use crate::cluster::containers::ContainerError;

        pub mod compose {
            pub use crate::cluster::containers::compose::{
                Flags, Project, Summary, is_compose_file, load,
            };
        }

        pub mod image {
            pub mod environment {
                pub use crate::cluster::containers::image::environment::Environment;
            }

            pub mod ignored {
                pub use crate::cluster::containers::image::ignored::Ignored;
            }

            pub mod security {
                pub use crate::cluster::containers::image::security::apply;
            }

            pub mod server_properties {
                pub use crate::cluster::containers::image::server_properties::{
                    Apply, apply_file, apply_variables,
                };
            }
        }
    }
}

pub mod config {
    pub use crate::config::{
        BrokerConfig, ConfigError, Key, Kind, Layers, Rule, Scope, Settings, TopicConfig, check,
        in_config_unit, is_text, items, items_of, key, keys, parse_size, set, start_key,
        without_separators,
    };

    #[cfg(feature = "console")]
    pub mod properties {
        pub use crate::config::properties::{Property, read};

        pub mod providers {
            pub use crate::config::properties::providers::Providers;
        }
    }

    pub mod text {
        pub use crate::config::text::{decode, read};
    }

    pub mod yaml {
        pub use crate::config::yaml::{Scalar, read, read_with};
    }
}

#[cfg(feature = "console")]
pub mod console {
    pub use crate::console::{
        ConsoleConfig, ConsoleServer, LoginConfigError, PublicUrl, TOKEN_VARIABLE,
    };

    pub mod sampler {
        pub use crate::console::sampler::{
            GroupSample, PartitionSample, ReplicaCounts, Sample, Sampler, TopicFilter, TopicSample,
        };
    }
}

pub mod os {
    pub use crate::os::{
        Acceptor, DirDisk, Ipv6LoopbackInUse, bind_ipv6_loopback, bind_listener,
        is_ipv6_loopback_in_use, is_unsupported, sync_dir,
    };

    pub mod sys {
        pub use crate::os::sys::{
            SPAWN_SESSION, all_pids, command_line, evict, exit_status, grow_pipe, host_name,
            ignores_signal, inheritable_descriptors, is_from_terminal, is_per_process, memory_use,
            open_for_writing, open_process, parent_of, path_of, pipe_id, raise_descriptor_limit,
            sockets_of, stdin_has_writers, unread_pipe_bytes, unsent_bytes, variables,
            wait_for_exited_child, wait_readable, wait_readable_unless, was_stdout_closed,
            write_without_blocking,
        };
    }
}

pub mod protocol {
    pub mod api {
        pub use crate::protocol::api::{ApiKey, Request};

        pub mod k00_produce {
            pub use crate::protocol::api::k00_produce::{
                ProduceRequest, ProduceResponse, RequestPartitionData, RequestTopicData,
                ResponsePartitionResponse, ResponseTopic,
            };
        }

        pub mod k01_fetch {
            pub use crate::protocol::api::k01_fetch::{
                FetchRequest, FetchResponse, RequestForgottenTopicsData, RequestPartition,
                RequestReplicaState, RequestTopic, ResponsePartition, ResponseTopic,
            };
        }

        pub mod k02_list_offsets {
            pub use crate::protocol::api::k02_list_offsets::{
                ListOffsetsRequest, ListOffsetsResponse, RequestPartition, RequestTopic,
                ResponsePartition, ResponseTopic,
            };
        }

        pub mod k03_metadata {
            pub use crate::protocol::api::k03_metadata::{
                MetadataRequest, MetadataResponse, RequestTopic, ResponsePartition, ResponseTopic,
            };
        }

        pub mod k08_offset_commit {
            pub use crate::protocol::api::k08_offset_commit::{
                OffsetCommitRequest, OffsetCommitResponse, RequestPartition, RequestTopic,
                ResponsePartition, ResponseTopic,
            };
        }

        pub mod k09_offset_fetch {
            pub use crate::protocol::api::k09_offset_fetch::{
                OffsetFetchRequest, OffsetFetchResponse, RequestGroup, RequestGroupTopic,
                RequestTopic, ResponseGroup,
            };
        }

        pub mod k10_find_coordinator {
            pub use crate::protocol::api::k10_find_coordinator::{
                FindCoordinatorRequest, ResponseCoordinator,
            };
        }

        pub mod k11_join_group {
            pub use crate::protocol::api::k11_join_group::{
                JoinGroupRequest, JoinGroupResponse, RequestProtocol,
            };
        }

        pub mod k12_heartbeat {
            pub use crate::protocol::api::k12_heartbeat::{HeartbeatRequest, HeartbeatResponse};
        }

        pub mod k13_leave_group {
            pub use crate::protocol::api::k13_leave_group::{LeaveGroupRequest, RequestMember};
        }

        pub mod k14_sync_group {
            pub use crate::protocol::api::k14_sync_group::{RequestAssignment, SyncGroupRequest};
        }

        pub mod k15_describe_groups {
            pub use crate::protocol::api::k15_describe_groups::{
                DescribeGroupsRequest, ResponseGroup,
            };
        }

        pub mod k16_list_groups {
            pub use crate::protocol::api::k16_list_groups::{
                ListGroupsRequest, ListGroupsResponse, ResponseGroup,
            };
        }

        pub mod k17_sasl_handshake {
            pub use crate::protocol::api::k17_sasl_handshake::SaslHandshakeRequest;
        }

        pub mod k18_api_versions {
            pub use crate::protocol::api::k18_api_versions::{
                ApiVersionsRequest, ApiVersionsResponse, ResponseApiKey, ResponseSupportedFeature,
            };
        }

        pub mod k19_create_topics {
            pub use crate::protocol::api::k19_create_topics::{
                CreateTopicsRequest, CreateTopicsResponse, RequestAssignment, RequestConfig,
                RequestTopic, ResponseTopic,
            };
        }

        pub mod k20_delete_topics {
            pub use crate::protocol::api::k20_delete_topics::{
                DeleteTopicsRequest, DeleteTopicsResponse, RequestTopic, ResponseTopic,
            };
        }

        pub mod k21_delete_records {
            pub use crate::protocol::api::k21_delete_records::{
                DeleteRecordsRequest, RequestPartition, RequestTopic,
            };
        }

        pub mod k22_init_producer_id {
            pub use crate::protocol::api::k22_init_producer_id::{
                InitProducerIdRequest, InitProducerIdResponse,
            };
        }

        pub mod k23_offset_for_leader_epoch {
            pub use crate::protocol::api::k23_offset_for_leader_epoch::{
                OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse, RequestPartition,
                RequestTopic, ResponsePartition, ResponseTopic,
            };
        }

        pub mod k24_add_partitions_to_txn {
            pub use crate::protocol::api::k24_add_partitions_to_txn::{
                AddPartitionsToTxnRequest, RequestTopic,
            };
        }

        pub mod k25_add_offsets_to_txn {
            pub use crate::protocol::api::k25_add_offsets_to_txn::AddOffsetsToTxnRequest;
        }

        pub mod k26_end_txn {
            pub use crate::protocol::api::k26_end_txn::{EndTxnRequest, EndTxnResponse};
        }

        pub mod k27_write_txn_markers {
            pub use crate::protocol::api::k27_write_txn_markers::{
                RequestMarker, RequestTopic, WriteTxnMarkersRequest,
            };
        }

        pub mod k28_txn_offset_commit {
            pub use crate::protocol::api::k28_txn_offset_commit::{
                RequestPartition, RequestTopic, TxnOffsetCommitRequest,
            };
        }

        pub mod k29_describe_acls {
            pub use crate::protocol::api::k29_describe_acls::{
                DescribeAclsRequest, DescribeAclsResponse, ResponseAcl, ResponseResource,
            };
        }

        pub mod k30002_forward {
            pub use crate::protocol::api::k30002_forward::{ForwardRequest, RESPONDED};
        }

        pub mod k30003_faults {
            pub use crate::protocol::api::k30003_faults::FaultsRequest;
        }

        pub mod k30_create_acls {
            pub use crate::protocol::api::k30_create_acls::{
                CreateAclsRequest, CreateAclsResponse, RequestCreation,
            };
        }

        pub mod k31_delete_acls {
            pub use crate::protocol::api::k31_delete_acls::{
                DeleteAclsRequest, DeleteAclsResponse, ResponseFilterResult, ResponseMatchingAcl,
            };
        }

        pub mod k32_describe_configs {
            pub use crate::protocol::api::k32_describe_configs::{
                DescribeConfigsRequest, DescribeConfigsResponse, RequestResource, ResponseConfig,
                ResponseResult,
            };
        }

        pub mod k33_alter_configs {
            pub use crate::protocol::api::k33_alter_configs::{
                AlterConfigsRequest, RequestResource,
            };
        }

        pub mod k34_alter_replica_log_dirs {
            pub use crate::protocol::api::k34_alter_replica_log_dirs::{
                AlterReplicaLogDirsRequest, RequestDir, RequestTopic,
            };
        }

        pub mod k35_describe_log_dirs {
            pub use crate::protocol::api::k35_describe_log_dirs::{
                DescribeLogDirsRequest, ResponseResult,
            };
        }

        pub mod k36_sasl_authenticate {
            pub use crate::protocol::api::k36_sasl_authenticate::{
                SaslAuthenticateRequest, SaslAuthenticateResponse,
            };
        }

        pub mod k37_create_partitions {
            pub use crate::protocol::api::k37_create_partitions::{
                CreatePartitionsRequest, RequestAssignment, RequestTopic,
            };
        }

        pub mod k42_delete_groups {
            pub use crate::protocol::api::k42_delete_groups::{
                DeleteGroupsRequest, DeleteGroupsResponse, ResponseResult,
            };
        }

        pub mod k43_elect_leaders {
            pub use crate::protocol::api::k43_elect_leaders::{
                ElectLeadersRequest, RequestTopicPartition,
            };
        }

        pub mod k44_incremental_alter_configs {
            pub use crate::protocol::api::k44_incremental_alter_configs::{
                IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse, RequestConfig,
                RequestResource, ResponseResource,
            };
        }

        pub mod k45_alter_partition_reassignments {
            pub use crate::protocol::api::k45_alter_partition_reassignments::{
                AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse,
                RequestPartition, RequestTopic,
            };
        }

        pub mod k46_list_partition_reassignments {
            pub use crate::protocol::api::k46_list_partition_reassignments::{
                ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse,
                ResponsePartition, ResponseTopic,
            };
        }

        pub mod k47_offset_delete {
            pub use crate::protocol::api::k47_offset_delete::OffsetDeleteRequest;
        }

        pub mod k48_describe_client_quotas {
            pub use crate::protocol::api::k48_describe_client_quotas::{
                DescribeClientQuotasRequest, DescribeClientQuotasResponse,
            };
        }

        pub mod k49_alter_client_quotas {
            pub use crate::protocol::api::k49_alter_client_quotas::{
                AlterClientQuotasRequest, RequestEntity, RequestEntry, RequestOp,
            };
        }

        pub mod k50_describe_user_scram_credentials {
            pub use crate::protocol::api::k50_describe_user_scram_credentials::{
                DescribeUserScramCredentialsRequest, DescribeUserScramCredentialsResponse,
                RequestUser,
            };
        }

        pub mod k51_alter_user_scram_credentials {
            pub use crate::protocol::api::k51_alter_user_scram_credentials::{
                AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse,
                RequestDeletion, RequestUpsertion, ResponseResult,
            };
        }

        pub mod k55_describe_quorum {
            pub use crate::protocol::api::k55_describe_quorum::{
                DescribeQuorumRequest, DescribeQuorumResponse, RequestPartition, RequestTopic,
            };
        }

        pub mod k57_update_features {
            pub use crate::protocol::api::k57_update_features::UpdateFeaturesRequest;
        }

        pub mod k60_describe_cluster {
            pub use crate::protocol::api::k60_describe_cluster::DescribeClusterRequest;
        }

        pub mod k61_describe_producers {
            pub use crate::protocol::api::k61_describe_producers::{
                DescribeProducersRequest, RequestTopic,
            };
        }

        pub mod k64_unregister_broker {
            pub use crate::protocol::api::k64_unregister_broker::UnregisterBrokerRequest;
        }

        pub mod k65_describe_transactions {
            pub use crate::protocol::api::k65_describe_transactions::{
                DescribeTransactionsRequest, DescribeTransactionsResponse, ResponseTransactionState,
            };
        }

        pub mod k66_list_transactions {
            pub use crate::protocol::api::k66_list_transactions::{
                ListTransactionsRequest, ListTransactionsResponse,
            };
        }

        pub mod k68_consumer_group_heartbeat {
            pub use crate::protocol::api::k68_consumer_group_heartbeat::{
                ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse,
                RequestTopicPartition,
            };
        }

        pub mod k69_consumer_group_describe {
            pub use crate::protocol::api::k69_consumer_group_describe::ConsumerGroupDescribeRequest;
        }

        pub mod k74_list_config_resources {
            pub use crate::protocol::api::k74_list_config_resources::ListConfigResourcesRequest;
        }

        pub mod k75_describe_topic_partitions {
            pub use crate::protocol::api::k75_describe_topic_partitions::DescribeTopicPartitionsRequest;
        }

        pub mod k76_share_group_heartbeat {
            pub use crate::protocol::api::k76_share_group_heartbeat::ShareGroupHeartbeatRequest;
        }

        pub mod k77_share_group_describe {
            pub use crate::protocol::api::k77_share_group_describe::ShareGroupDescribeRequest;
        }

        pub mod k88_streams_group_heartbeat {
            pub use crate::protocol::api::k88_streams_group_heartbeat::{
                Endpoint, RequestSubtopology, RequestTopology, StreamsGroupHeartbeatRequest,
                TaskIds, TopicInfo,
            };
        }

        pub mod k78_share_fetch {
            pub use crate::protocol::api::k78_share_fetch::{
                AcknowledgementBatch, RequestPartition, RequestTopic, ShareFetchRequest,
                ShareFetchResponse,
            };
        }

        pub mod k79_share_acknowledge {
            pub use crate::protocol::api::k79_share_acknowledge::ShareAcknowledgeRequest;
        }

        pub mod k80_add_raft_voter {
            pub use crate::protocol::api::k80_add_raft_voter::AddRaftVoterRequest;
        }

        pub mod k81_remove_raft_voter {
            pub use crate::protocol::api::k81_remove_raft_voter::RemoveRaftVoterRequest;
        }

        pub mod k89_streams_group_describe {
            pub use crate::protocol::api::k89_streams_group_describe::StreamsGroupDescribeRequest;
        }

        pub mod k90_describe_share_group_offsets {
            pub use crate::protocol::api::k90_describe_share_group_offsets::{
                DescribeShareGroupOffsetsRequest, RequestGroup, RequestTopic,
            };
        }

        pub mod k91_alter_share_group_offsets {
            pub use crate::protocol::api::k91_alter_share_group_offsets::{
                AlterShareGroupOffsetsRequest, RequestPartition, RequestTopic,
            };
        }

        pub mod k92_delete_share_group_offsets {
            pub use crate::protocol::api::k92_delete_share_group_offsets::{
                DeleteShareGroupOffsetsRequest, RequestTopic,
            };
        }
    }

    pub mod codec {
        pub use crate::protocol::codec::{Reader, Records, Version, Wire, Writer};
    }

    pub mod consumer_protocol {
        pub use crate::protocol::consumer_protocol::{Subscription, encode_assignment};
    }

    pub mod error {
        pub use crate::protocol::error::ErrorCode;
    }

    pub mod header {
        pub use crate::protocol::header::{RequestHeader, encode_request};
    }

    pub mod records {
        pub use crate::protocol::records::{
            Attributes, BatchBuilder, BatchMut, BatchOptions, BatchView, Compression, ControlType,
            DecompressedBatch, HEADER_LEN, Header, ProducerStamp, Record, RecordError, compress,
            control_batch, decompress, split_batches,
        };
    }
}

#[cfg(feature = "console")]
pub mod rest {
    pub use crate::rest::{RestConfig, RestConfigError, RestServer, parse_origin};
}

#[cfg(feature = "console")]
pub mod records {
    pub mod csv_output {
        pub use crate::records::csv_output::CsvWriter;
    }

    pub mod csv_rows {
        pub use crate::records::csv_rows::{CsvCells, CsvRows};
    }

    pub mod escape {
        pub use crate::records::escape::unescape;
    }

    pub mod filter {
        pub use crate::records::filter::{Predicate, RecordFilter};
    }

    pub mod input {
        pub use crate::records::input::{
            CellLocale, DateOrder, DecimalMark, Delimited, Delimiter, FieldMapping, Framing,
            InputDecoder, InputError, InputFormat, Lookahead, ParseStep, ParsedAhead, RecordParser,
            TableSchema,
        };
    }

    pub mod internal {
        pub use crate::records::internal::DecodedRecord;
    }

    pub mod jq {
        pub use crate::records::jq::{
            JqError, JqErrorKind, JqFilter, JqInput, JqResult, JqValue, interrupt_long_evaluations,
        };
    }

    pub mod jsonl {
        pub use crate::records::jsonl::{
            Embed, write, write_contents, write_failed, write_unparsed,
        };
    }

    pub mod offset_expr {
        pub use crate::records::offset_expr::{
            OffsetExpr, OffsetRange, parse_offset, parse_offsets, parse_typed,
        };
    }

    pub mod offsets_csv {
        pub use crate::records::offsets_csv::parse;
    }

    pub mod output {
        pub use crate::records::output::OutputFormat;
    }

    pub mod payload {
        pub use crate::records::payload::Style;
    }

    pub mod periods {
        pub use crate::records::periods::Periods;
    }

    pub mod record {
        pub use crate::records::record::{
            BatchMetadata, HeaderView, InputRecord, LogOffsets, RecordView,
        };
    }

    pub mod terminal {
        pub use crate::records::terminal::Rendering;
    }

    pub mod text {
        pub use crate::records::text::{count_of, list_of, shell_quote};
    }

    pub mod time {
        pub use crate::records::time::{
            format_time, invalid_time_message, now_ms, parse_duration, parse_time,
        };
    }
}

#[cfg(feature = "registry")]
pub mod registry {
    pub use crate::registry::{
        Authorization, COMPATIBILITY_LEVELS, GlueErrorKind, ISSUER_PROPERTY, Reference,
        RegistryClient, RegistryConfig, RegistryError, RegistryProperty, RegistryServer,
        RegistryServerConfig, RegistryStartError, SchemaText, ServerTls, SubjectVersion,
        URL_PROPERTY, USER_INFO_PROPERTY, Version, compatibility_level, relative_to,
    };

    pub mod selectors {
        pub use crate::registry::selectors::{
            SCHEMA_TYPES, SubjectSelector, parse_reference, parse_subject,
        };
    }

    pub mod serdes {
        pub use crate::registry::serdes::{
            Decoding, Deserializer, FileSelector, Primitive, RecordPart, SchemaFile,
            SchemaTranslator, SerdeError, Serializer, TranslateError, ensure_registered,
            has_glue_header,
        };
    }
}

pub mod resources {
    pub use crate::resources::Resources;
    pub use crate::resources::topics::{cap_replicas, declared_topics};
}

#[cfg(feature = "registry")]
pub mod schema {
    pub use crate::schema::{
        AnomalyKind, DecodeOptions, Fields, ResolvedReference, Scalars, Schema, SchemaType,
    };
    #[cfg(feature = "cli")]
    pub use crate::schema::{GenerateOptions, Generator};
}

pub mod security {
    pub use crate::security::Password;
}

#[cfg(feature = "console")]
pub mod tools;

pub mod types {
    pub use crate::types::address::{is_loopback, join_host_port, split_host_port};
    pub use crate::types::sanitize::{shown_key, visible};
    pub use crate::types::time::Clock;

    pub mod backoff {
        pub use crate::types::backoff::{Backoff, OUTAGE};
    }

    pub mod limits {
        pub use crate::types::limits::{
            DECODE_BYTES_MIN, DECODE_BYTES_PER_FRAME_BYTE, DISK_FREE_BYTES_MIN, FRAME_BYTES_MAX,
            LOGIN_MESSAGES_MAX, MONITOR_CALLS_MAX, NAMED_PARTITIONS_MAX, PENDING_CONNECTIONS_MAX,
        };
    }

    pub mod text {
        pub use crate::types::text::{TextReader, bom_len, trim_boms};
    }
}
