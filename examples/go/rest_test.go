package main

// The Go client uses gRPC, which has no searches or user tasks. The tests use REST for those.

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"strconv"
	"testing"
	"time"
)

var httpClient = &http.Client{Timeout: time.Minute}

type object = map[string]any

// item holds the fields of search results that the tests use.
type item struct {
	ElementID    string `json:"elementId"`
	ErrorMessage string `json:"errorMessage"`
	UserTaskKey  string `json:"userTaskKey"`
	IncidentKey  int64  `json:"incidentKey,string"`
	JobKey       int64  `json:"jobKey,string"`
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func call(t *testing.T, method, path string, body object) []byte {
	t.Helper()
	encoded, err := json.Marshal(body)
	check(t, err)
	request, err := http.NewRequest(method, broker.RESTURL+"/v2/"+path, bytes.NewReader(encoded))
	check(t, err)
	request.Header.Set("Content-Type", "application/json")
	response, err := httpClient.Do(request)
	check(t, err)
	defer response.Body.Close()
	content, err := io.ReadAll(response.Body)
	check(t, err)
	if response.StatusCode >= 300 {
		t.Fatalf("%s %s: %s: %s", method, path, response.Status, content)
	}
	return content
}

// waitFor repeats a search within one process instance until it returns a result.
func waitFor(t *testing.T, resource string, instanceKey int64, filter object) item {
	t.Helper()
	filter["processInstanceKey"] = strconv.FormatInt(instanceKey, 10)
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(100 * time.Millisecond) {
		var page struct{ Items []item }
		check(t, json.Unmarshal(call(t, "POST", resource+"/search", object{"filter": filter}), &page))
		if len(page.Items) > 0 {
			return page.Items[0]
		}
	}
	t.Fatalf("no %s match %v", resource, filter)
	return item{}
}
