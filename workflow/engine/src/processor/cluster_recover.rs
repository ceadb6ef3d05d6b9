//! CLUSTER RECOVER: an operator has recovered the partition from a replica that may not have the last entries. Clients
//! may know keys from the lost entries. A gap in the keys ensures that none of them is generated again.

use tidemill_record::value::ClusterValue;
use tidemill_record::{ClusterIntent, ValueType};

use super::decode;
use crate::context::{Context, Outcome};

pub fn process(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    let _: ClusterValue<'_> = decode(context, body)?;
    context.keys.skip_lost();
    let (key, partition) = (context.next_key(), i32::from(context.config.partition_id));
    let recovered = ClusterValue { partition, ..ClusterValue::default() };
    let written = context.event(key, ValueType::Cluster, ClusterIntent::Recovered, &recovered);
    context.respond(written);
    super::metadata::record_recovery(context);
    Ok(())
}
