// Zeebe's Go client and its command line zbctl, unmodified, against the gateway named by TIDEMILL_GATEWAY.
package clients

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/camunda/zeebe/clients/go/v8/pkg/entities"
	"github.com/camunda/zeebe/clients/go/v8/pkg/worker"
	"github.com/camunda/zeebe/clients/go/v8/pkg/zbc"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// Generous: it only ends what hangs.
const limit = time.Minute

func gateway() string {
	if address := os.Getenv("TIDEMILL_GATEWAY"); address != "" {
		return address
	}
	return "127.0.0.1:26500"
}

func process(name string) string {
	return filepath.Join(os.Getenv("TIDEMILL_TEST_PROCESSES"), name+".bpmn")
}

// basicLogin sends a user and a password with each call.
type basicLogin struct{}

func (basicLogin) ApplyCredentials(_ context.Context, headers map[string]string) error {
	login := os.Getenv("TIDEMILL_USER") + ":" + os.Getenv("TIDEMILL_PASSWORD")
	headers["Authorization"] = "Basic " + base64.StdEncoding.EncodeToString([]byte(login))
	return nil
}

func (basicLogin) ShouldRetryRequest(context.Context, error) bool { return false }

// config has TLS and a basic login where the broker wants them.
func config() *zbc.ClientConfig {
	if authority := os.Getenv("TIDEMILL_CA"); authority != "" {
		return &zbc.ClientConfig{
			GatewayAddress: gateway(), CaCertificatePath: authority, CredentialsProvider: basicLogin{},
		}
	}
	return &zbc.ClientConfig{GatewayAddress: gateway(), UsePlaintextConnection: true}
}

// The manual tells clients to retry after backpressure. This client leaves that to its application.
func retryBackpressure(ctx context.Context, method string, request, response any, connection *grpc.ClientConn,
	invoke grpc.UnaryInvoker, options ...grpc.CallOption) error {
	for {
		err := invoke(ctx, method, request, response, connection, options...)
		if status.Code(err) != codes.ResourceExhausted || !strings.Contains(err.Error(), "try again") {
			return err
		}
		time.Sleep(100 * time.Millisecond)
	}
}

func connect(t *testing.T) (zbc.Client, context.Context) {
	t.Helper()
	settings := config()
	settings.DialOpts = append(settings.DialOpts, grpc.WithChainUnaryInterceptor(retryBackpressure))
	client, err := zbc.NewClient(settings)
	must(t, err)
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	t.Cleanup(func() { cancel(); client.Close() })
	return client, ctx
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func deploy(t *testing.T, client zbc.Client, ctx context.Context, name string) int64 {
	t.Helper()
	deployment, err := client.NewDeployResourceCommand().AddResourceFile(process(name)).Send(ctx)
	must(t, err)
	return deployment.GetDeployments()[0].GetProcess().GetProcessDefinitionKey()
}

func TestWorkerGivesAResult(t *testing.T) {
	client, ctx := connect(t)
	key := deploy(t, client, ctx, "one_task")
	jobType := fmt.Sprintf("go-%d", time.Now().UnixNano())
	open := client.NewJobWorker().JobType(jobType).Handler(func(jobs worker.JobClient, job entities.Job) {
		headers, err := job.GetCustomHeadersAsMap()
		if err != nil || headers["colour"] != "red" {
			t.Errorf("headers %v, %v", headers, err)
		}
		done, err := jobs.NewCompleteJobCommand().JobKey(job.Key).VariablesFromMap(map[string]any{"done": true})
		if err != nil {
			t.Error(err)
			return
		}
		if _, err := done.Send(ctx); err != nil {
			t.Error(err)
		}
	}).Open()
	defer func() { open.Close(); open.AwaitClose() }()
	creation, err := client.NewCreateInstanceCommand().ProcessDefinitionKey(key).
		VariablesFromMap(map[string]any{"type": jobType})
	must(t, err)
	result, err := creation.WithResult().FetchVariables("done").Send(ctx)
	must(t, err)
	if result.GetVariables() != `{"done":true}` || result.GetProcessDefinitionKey() != key {
		t.Fatalf("unexpected result: %v", result)
	}
}

func TestStatusOfWhatIsNotThere(t *testing.T) {
	client, ctx := connect(t)
	_, err := client.NewCreateInstanceCommand().BPMNProcessId("nowhere").LatestVersion().Send(ctx)
	if status.Code(err) != codes.NotFound || !strings.Contains(err.Error(), "process ID 'nowhere', but none found") {
		t.Fatal(err)
	}
}

// zbctl runs one command and reads its JSON.
func zbctl(t *testing.T, arguments ...string) map[string]any {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	all := append([]string{"--insecure", "--address", gateway()}, arguments...)
	output, err := exec.CommandContext(ctx, os.Getenv("ZBCTL"), all...).Output()
	if err != nil {
		t.Fatalf("zbctl %v: %v\n%s", arguments, err, output)
	}
	var answer map[string]any
	if json.Unmarshal(output, &answer) != nil {
		return map[string]any{"text": string(output)}
	}
	return answer
}

func TestZbctl(t *testing.T) {
	if text := zbctl(t, "status")["text"].(string); !strings.Contains(text, "Leader, Healthy") {
		t.Fatal(text)
	}
	// A process of its own, because it is deleted.
	id := fmt.Sprintf("zbctl_%d", time.Now().UnixNano())
	source, err := os.ReadFile(process("straight"))
	must(t, err)
	file := filepath.Join(t.TempDir(), id+".bpmn")
	must(t, os.WriteFile(file, []byte(strings.ReplaceAll(string(source), `id="straight"`, `id="`+id+`"`)), 0o600))
	deployment := zbctl(t, "deploy", "resource", file)["deployments"].([]any)[0].(map[string]any)
	key := deployment["process"].(map[string]any)["processDefinitionKey"].(string)
	if created := zbctl(t, "create", "instance", id); created["processDefinitionKey"] != key {
		t.Fatal(created)
	}
	if text := zbctl(t, "delete", "resource", key)["text"].(string); !strings.Contains(text, key) {
		t.Fatal(text)
	}
	if sent := zbctl(t, "broadcast", "signal", "nobody waits", "--variables", `{"a":1}`); sent["key"] == nil {
		t.Fatal(sent)
	}
}
