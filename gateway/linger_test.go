package gateway

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"
)

// Most clients give up on a failed write without looking at the response, so a reset would hide the reason.
func TestHTTP_AClientMayFinishItsBodyAfterAnEarlyResponse(t *testing.T) {
	t.Parallel()
	const restBytes = 1 << 20
	for name, c := range map[string]struct {
		request, header string
		status          int
	}{
		"invalid JSON in a stream": {request: "/v3/watch HTTP/1.1", status: http.StatusBadRequest},
		"the same in HTTP/1.0":     {request: "/v3/watch HTTP/1.0", status: http.StatusBadRequest},
		"an unknown path":          {request: "/v3/nothing HTTP/1.1", status: http.StatusNotFound},
		"invalid JSON in a last request": {request: "/v3/kv/put HTTP/1.1", header: "Connection: close\r\n",
			status: http.StatusBadRequest},
		"a page as the last request": {request: "/health HTTP/1.1", header: "Connection: close\r\n",
			status: http.StatusMethodNotAllowed},
	} {
		t.Run(name, func(t *testing.T) {
			e := newReadyEdge(t, nil)
			client := say(t, e.addr, fmt.Sprintf("POST %s\r\nHost: x\r\n%sContent-Length: %d\r\n\r\n]",
				c.request, c.header, 1+restBytes))
			_ = client.SetDeadline(time.Now().Add(testPatience))
			received, err := io.ReadAll(client)
			if err != nil {
				t.Fatal(err)
			}
			response, err := http.ReadResponse(bufio.NewReader(strings.NewReader(string(received))), nil)
			if err != nil {
				t.Fatal(err)
			}
			defer response.Body.Close()
			if response.StatusCode != c.status {
				t.Errorf("status %d, want %d", response.StatusCode, c.status)
			}
			piece := make([]byte, 16<<10)
			for sent := 0; sent < restBytes; sent += len(piece) {
				if _, err := client.Write(piece); err != nil {
					t.Fatalf("after %d bytes: %v", sent, err)
				}
			}
			_ = client.Close()
			eventually(t, "the connection is closed", func() bool { return e.conns.Len() == 0 })
		})
	}
}

func TestHTTP_AConnectionWhoseBodyWasReadIsClosedAtOnce(t *testing.T) {
	e := newReadyEdge(t, nil)
	client := say(t, e.addr, "POST /v3/kv/range HTTP/1.0\r\nContent-Length: 14\r\n\r\n"+aRange)
	_ = client.SetDeadline(time.Now().Add(testPatience))
	if received, err := io.ReadAll(client); err != nil || !strings.Contains(string(received), "200 OK") {
		t.Fatalf("%v, %s", err, received)
	}
	if open := e.conns.Len(); open != 0 {
		t.Errorf("%d connections are open", open)
	}
}
