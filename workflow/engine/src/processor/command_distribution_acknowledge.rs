//! COMMAND_DISTRIBUTION ACKNOWLEDGE: a partition has processed a distributed command. After the last acknowledgement
//! the distribution is finished and the client gets its answer.

use tidemill_record::RejectionType;
use tidemill_record::value::CommandDistributionValue;

use super::decode;
use crate::behavior::distribute;
use crate::context::{Context, Outcome};

pub fn process(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    let value: CommandDistributionValue<'_> = decode(context, body)?;
    let key = context.header.key;
    if !context.state.pending_distributions.contains(&(key, i64::from(value.partition_id))) {
        let reason = format!(
            "Expected to find pending distribution with key '{key}' for partition {}, \
             but no pending distribution was found",
            value.partition_id
        );
        return context.reject(RejectionType::NotFound, &reason, body);
    }
    distribute::settle(context, key, &value);
    Ok(())
}
