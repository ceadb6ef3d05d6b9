//! The examples in `--help` and in the reference. A test parses each of them.

use clap::Command;

/// A description and a shell command. The example belongs to the command that it runs.
pub type Example = (&'static str, &'static str);

#[rustfmt::skip]
pub const EXAMPLES: &[Example] = &[
    ("Run a broker with temporary data", "tidemill dev"),
    ("Deploy a directory, and redeploy it whenever a file changes", "tidemill dev --deploy models"),
    ("Run a single broker", "tidemill start --data-dir /var/lib/tidemill"),
    ("Read the settings from a file", "tidemill start --config tidemill.toml"),
    ("Run the REST connector for a remote broker",
        "tidemill connectors --address broker.example:9600 --connector-allow api.example.com"),
    ("Write tidemill.toml with four partitions", "tidemill init --partitions 4"),
    ("Check the disk that will hold the data", "tidemill doctor --data-dir /var/lib/tidemill"),

    ("Deploy a process and its form", "tidemill deploy invoice.bpmn invoice.form"),
    ("Deploy a process with a file that one of its tasks links to", "tidemill deploy invoice.bpmn letter.txt"),
    ("Deploy all models in a directory", "tidemill deploy models"),
    ("Start an instance of the latest version", r#"tidemill create order --variables '{"orderId": "A-17", "total": 1250}'"#),
    ("Wait for the result, with variables from a file", "tidemill create order --variables @order.json --result"),
    ("Run a script for each job", "tidemill worker check-credit --exec ./check-credit.py"),
    ("Pass arguments to the program", "tidemill worker check-credit --exec jq -- '{approved: (.total < 5000)}'"),
    ("Complete one job and exit", r#"tidemill worker ship --jobs 1 --variables '{"shipped": true}'"#),
    ("Complete a user task with a result", r#"tidemill complete 2251799813685262 --variables '{"approved": true}'"#),
    ("Start a task of an ad-hoc sub-process",
        r#"tidemill activate 2251799813685258 call-customer --variables '{"urgent": true}'"#),
    ("Publish a message, and buffer it for up to an hour",
        "tidemill publish payment-received --correlation-key A-17 --time-to-live 3600"),
    ("Notify all instances that are waiting for a signal", r#"tidemill signal price-changed --variables '{"price": 12}'"#),
    ("Start each process whose condition is true for these variables", r#"tidemill trigger --variables '{"stock": 3}'"#),
    ("Store a file under an ID of your choice", "tidemill document upload invoice.pdf --id invoice-17"),
    ("Download a document by its reference", "tidemill document download @reference.json copy.pdf"),
    ("List documents with their sizes", "tidemill document list"),
    ("Create a link that is valid for ten minutes", "tidemill document link @reference.json --time-to-live 600"),
    ("Delete a document by its ID", "tidemill document delete invoice-17"),

    ("List every deployed version", "tidemill processes --all"),
    ("See what an instance is waiting for", "tidemill instance 2251799813685251"),
    ("List the open incidents", "tidemill incidents"),
    ("Print only their keys", "tidemill incidents --output json | jq -r '.data.items[].incidentKey'"),
    ("Find the instance for an order", "tidemill search instances processDefinitionId=order var.orderId=A-17"),
    ("List open user tasks, highest priority first", "tidemill search tasks state=CREATED --sort -priority"),
    ("Watch for new incidents", "tidemill search incidents state=ACTIVE --watch"),
    ("Follow the log of partition 1", "tidemill records --partition 1 --follow"),

    ("Retry the step that failed", "tidemill resolve 2251799813685270"),
    ("Correct a variable, then retry", r#"tidemill resolve 2251799813685270 --variables '{"total": 1250}'"#),
    ("Preview the incidents caused by timeouts", "tidemill retry --filter 'errorMessage~*timeout*' --dry-run"),
    ("Retry ten incidents first, and the rest only if those succeed", "tidemill retry --all --canary 10 --yes"),
    ("Set a variable that all processes can read", r#"tidemill cluster-variable set shop '{"limit": 500}'"#),
    ("Override it for one tenant", r#"tidemill cluster-variable set shop '{"limit": 90}' --tenant acme"#),
    ("Print the value of a cluster variable", "tidemill cluster-variable get shop"),
    ("List the cluster variables", "tidemill cluster-variable list"),
    ("Delete a cluster variable", "tidemill cluster-variable delete shop"),
    ("Change a variable", r#"tidemill set-variables 2251799813685251 --variables '{"total": 990}'"#),
    ("Skip a task", "tidemill modify 2251799813685251 --move check-credit=ship"),
    ("Activate an additional task", "tidemill modify 2251799813685251 --activate notify-customer"),
    ("Migrate to the latest version", "tidemill migrate 2251799813685251 --to order"),
    ("Migrate to a version in which the ID of a task has changed",
        "tidemill migrate 2251799813685251 --to order --version 3 --map check-credit=assess-risk"),
    ("Suspend one instance", "tidemill suspend 2251799813685251"),
    ("Suspend all instances of a process", "tidemill suspend --filter processDefinitionId=order"),
    ("Resume all suspended instances", "tidemill resume --all"),
    ("Cancel one instance", "tidemill cancel 2251799813685251"),
    ("Cancel all instances of a process", "tidemill cancel --filter processDefinitionId=order"),
    ("Delete a process definition", "tidemill delete resource 2251799813685249"),
    ("Also delete its instances from the history", "tidemill delete resource 2251799813685249 --history"),
    ("Delete a finished instance", "tidemill delete instance 2251799813685251"),
    ("List batch operations", "tidemill batch list"),
    ("Show the progress and failures of a batch operation", "tidemill batch show 2251799813685300"),
    ("Pause a batch operation", "tidemill batch suspend 2251799813685300"),
    ("Continue at a lower rate", "tidemill batch resume 2251799813685300 --rate 20"),
    ("Stop a batch operation permanently", "tidemill batch cancel 2251799813685300"),

    ("Check a remote broker", "tidemill status --address https://broker.example:9600"),
    ("Wait up to a minute for a healthy cluster", "tidemill status --wait 60"),
    ("Preview a cluster of five brokers", "tidemill cluster plan --brokers 5 --partitions 10 --replication-factor 3"),
    ("Show members and leaders", "tidemill cluster status"),
    ("Make broker 2 the leader of partition 1", "tidemill cluster transfer --partition 1 --to 2"),
    ("Spread the leaders evenly after a restart", "tidemill cluster rebalance"),
    ("Preview the growth of a single broker", "tidemill cluster change --add 1,2 --replication-factor 3 --dry-run"),
    ("Keep the leaders in one zone", "tidemill cluster change --prefer-zones west"),
    ("Preview the failover after losing a zone", "tidemill cluster failover --lost-zone west --dry-run"),
    ("Restore that zone when its brokers are back", "tidemill cluster failback --zone west"),
    ("Create certificates for three brokers", "tidemill cluster certificates peer-tls --brokers 3"),
    ("Add broker 3", "tidemill cluster add-node --node 3"),
    ("Remove broker 3", "tidemill cluster remove-node --node 3"),
    ("Show which release each broker runs", "tidemill cluster upgrade"),
    ("Finalize the upgrade once you have verified it", "tidemill cluster upgrade --finish"),
    ("Preview the recovery after losing brokers 1 and 2", "tidemill cluster force --lost 1,2 --data-dir /var/lib/tidemill"),
    ("Create a topic for a tenant", "tidemill topic create billing --partitions 4 --tenant acme"),
    ("List topics", "tidemill topic list"),
    ("Delete a topic", "tidemill topic delete billing"),
    ("Show the global task listeners", "tidemill listeners"),
    ("List the global task listeners as JSON", "tidemill listeners list --output json"),
    ("Create a job for every event of every user task", "tidemill listeners add audit --type audit-task --events all"),
    ("Restrict a listener to completions", "tidemill listeners update audit --type audit-task --events completing"),
    ("Remove a global task listener", "tidemill listeners remove audit"),
    ("Take a backup", "tidemill backup create"),
    ("List the backups of the running cluster", "tidemill backup list"),
    ("Verify a backup", "tidemill backup verify 20260131235959 --backup-store s3://backups/tidemill"),
    ("Restore the most recent state", "tidemill backup restore --to latest --backup-store s3://backups/tidemill --data-dir data"),
    ("Restore a specific backup", "tidemill backup restore 20260131235959 --backup-store file:///mnt/backups --data-dir data"),
    ("Delete a backup", "tidemill backup delete 20260131235959"),
    ("Generate an encryption key", "tidemill backup new-key backup.key"),
    ("Show the lag of a standby cluster", "tidemill standby status --brokers dr0,dr1,dr2"),
    ("Show the plan of a promotion", "tidemill standby promote --brokers dr0,dr1,dr2 --dry-run"),
    ("Show the lag of each sink", "tidemill sinks"),
    ("List the sinks as JSON", "tidemill sinks list --output json"),
    ("Export all events to files", "tidemill sinks add archive --type file --path archive"),
    ("Post incidents to a webhook",
        "tidemill sinks add alerts --type webhook --url https://example.com/hook --value-types incident"),
    ("Check the connection to a sink's target", "tidemill sinks test alerts"),
    ("Pause the history for ten minutes", "tidemill sinks pause history --seconds 600"),
    ("Let the history drop records instead of applying backpressure", "tidemill sinks skip history"),
    ("Resume the history", "tidemill sinks resume history"),
    ("Remove a sink", "tidemill sinks remove alerts"),
    ("Show the log levels", "tidemill log"),
    ("Enable debug logging for one module", "tidemill log tidemill_raft=debug"),
    ("Check partition 1 for corruption", "tidemill journal inspect --data-dir /var/lib/tidemill --partition 1"),

    ("Log in to a remote cluster", "tidemill login --issuer https://id.example --address https://broker.example:9600"),
    ("Log out", "tidemill logout"),
    ("Add an operator with a password",
        "tidemill user add oncall --role operator --users-file users.toml --password-stdin < password.txt"),
    ("Add a group member who authenticates with a certificate or token",
        "tidemill user add clerk1 --group accounting --users-file users.toml"),
    ("Reset a password", "tidemill user set-password oncall --users-file users.toml --password-stdin < password.txt"),
    ("Change your own password", "tidemill user change-password --user oncall --password-stdin < password.txt"),
    ("Remove a user", "tidemill user remove oncall --users-file users.toml"),
    ("List the users of the cluster", "tidemill user list"),
    ("Show the built-in roles", "tidemill role list"),

    ("Test a condition", r#"tidemill feel eval 'total > 1000' --variables '{"total": 1250}'"#),
    ("Try expressions interactively", "tidemill feel repl --variables @order.json"),
    ("Run conformance test cases", "tidemill feel corpus < cases.txt"),
    ("Evaluate a decision", r#"tidemill dmn eval discount.dmn discount --variables '{"total": 1250}'"#),
    ("Run conformance test cases", "tidemill dmn corpus --root models < cases.txt"),
    ("Keep 64 instances in flight for 30 seconds", "tidemill load --concurrency 64 --duration 30"),
    ("Start 500 instances per second", "tidemill load --mode open --rate 500"),
    ("Measure throughput and latency, and write an HTML report", "tidemill bench e2e --page e2e.html"),
    ("Measure latency at 50 instances per second", "tidemill bench e2e --in-flight 1 --rates 50"),
    ("Measure a realistic process on three replicas", "tidemill bench order --brokers 3"),
    ("Measure the overhead of a gRPC call", "tidemill bench gateway --in-flight 1,64"),
    ("Measure the engine", "tidemill bench engine --instances 10000"),
    ("Append 2 GiB to the journal", "tidemill bench journal --total 2G"),
    ("Write up to 2 GiB through one broker in 30 seconds",
        "tidemill bench replicated --brokers 1 --total 2G --seconds 30 \\\n    --bytes 1024 --in-flight 4096"),
    ("Measure the ring buffers", "tidemill bench ring"),
    ("Measure expression evaluation", "tidemill bench feel"),
    ("Measure one million waiting instances", "tidemill bench state --instances 1000000"),
    ("Check for regressions", "tidemill bench instructions --baseline bench/instructions.json"),
    ("Run 100 seeds on four threads", "tidemill sim --seeds 0..100 --threads 4"),
    ("Reproduce one run and print every event", "tidemill sim --seed 42 --trace"),
    ("Enable completion in Bash", "tidemill completions bash > ~/.local/share/bash-completion/completions/tidemill"),
];

/// The examples that run the command with this path, such as `backup create`, and not one of its subcommands.
pub fn own(command: &Command, path: &str) -> Vec<Example> {
    let prefix = format!("tidemill {path}");
    let is_own = |(_, line): &Example| {
        let rest = line.strip_prefix(&prefix).filter(|rest| rest.is_empty() || rest.starts_with(' '));
        rest.is_some_and(|rest| {
            rest.split_whitespace().next().is_none_or(|word| command.find_subcommand(word).is_none())
        })
    };
    EXAMPLES.iter().copied().filter(is_own).collect()
}

/// The examples in the help of a command: its own, and the first one of each subcommand.
pub fn of(command: &Command, path: &str) -> Vec<Example> {
    let first =
        |subcommand: &Command| own(subcommand, &format!("{path} {}", subcommand.get_name())).first().copied();
    own(command, path).into_iter().chain(command.get_subcommands().filter_map(first)).collect()
}
