package gateway

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"troupe/gateway/internal/admission"
)

// stallUpload sends the start of a put, and returns a channel for the text of the response.
func stallUpload(t *testing.T, client *http.Client, url, contentType, start string) <-chan string {
	rest, never := io.Pipe()
	t.Cleanup(func() { _ = never.Close() })
	body := struct {
		io.Reader
		io.Closer
	}{io.MultiReader(strings.NewReader(start+strings.Repeat("A", 100<<10)), rest), rest}
	reply := make(chan string, 1)
	go func() {
		response, err := client.Post(url, contentType, body)
		if err != nil {
			reply <- err.Error()
			return
		}
		text, _ := io.ReadAll(response.Body) // the connection may close
		_ = response.Body.Close()
		reply <- response.Header.Get("Grpc-Message") + string(text)
	}()
	return reply
}

func TestStalledUploads_HoldWhatTheySentUntilMemoryIsShort(t *testing.T) {
	t.Parallel()
	e := newReadyEdge(t, nil)
	p := serveTLS(t, e.ServeClients, false)
	const oneMiB = "\x00\x00\x10\x00\x00"
	url := "https://" + p.addr
	responses := map[<-chan string]string{
		stallUpload(t, p.http(t, "h2"), url+"/etcdserverpb.KV/Put", "application/grpc", oneMiB):      "too many requests",
		stallUpload(t, p.http(t, "h2"), url+"/etcdserverpb.Watch/Watch", "application/grpc", oneMiB): "too many requests",
		stallUpload(t, p.http(t, "h2"), url+"/v3/kv/put", "application/json", `{"key":"`):            "memory was short",
	}
	eventually(t, "what has arrived is charged", func() bool {
		return queuedBytes(e) >= 200<<10 && gateShown(e, "json_bytes") >= 100<<10
	})
	if held := queuedBytes(e); held > 240<<10 {
		t.Errorf("two uploads of 100 KiB hold %d bytes", held)
	}
	eventually(t, "a shortage ends them", func() bool {
		release := leaveMemory(t, e, 0)
		request := e.admission.Session(t.Context()).Reservation(admission.Request)
		_ = request.Admit(1<<20, 0)
		request.Release()
		release()
		return queuedBytes(e)+gateShown(e, "json_bytes") == 0
	})
	for response, want := range responses {
		if got := receive(t, response); !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
