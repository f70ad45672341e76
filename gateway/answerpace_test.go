package gateway

import (
	"bufio"
	"io"
	"os"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
)

// newImpatientEdge is a ready edge whose clients must read at once.
func newImpatientEdge(t *testing.T) *edge {
	e := newBoundedEdge(t, nil, func(s *Server) { s.http.Pace.Response = time.Second / 2 })
	e.ready()
	return e
}

// A client that asks for page after page and reads none keeps neither its place nor a handler.
func TestPages_AClientThatNeverReadsItsAnswersIsCutOff(t *testing.T) {
	e := newImpatientEdge(t)
	c := say(t, e.addr, "")
	_ = c.SetWriteDeadline(time.Now().Add(testPatience))
	asked, err := 0, error(nil)
	for requests := strings.Repeat("GET /metrics HTTP/1.1\r\nHost: x\r\n\r\n", 1000); err == nil; asked++ {
		_, err = io.WriteString(c, requests)
	}
	if os.IsTimeout(err) {
		t.Errorf("it has asked %d thousand times and waits: %v", asked, err)
	}
	eventually(t, "the place and the handler are free", func() bool {
		return e.admission.Limits.HTTP.Open() == 0 && e.conns.Len() == 0 && e.admission.Pages.Count() == 0
	})
}

func TestJSON_AStreamOutlastsAPauseOfItsClient(t *testing.T) {
	t.Parallel()
	e := newImpatientEdge(t)
	create := `{"create_request":{"key":"aw=="}}`
	response, err := httpClient.Post("http://"+e.addr+"/v3/watch", "application/json", strings.NewReader(create))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = response.Body.Close() }()
	event := &mvccpb.Event{Kv: &mvccpb.KeyValue{Key: []byte("k"), Value: make([]byte, 8<<20)}} // exceeds TCP's buffers
	e.watched(t).frames <- WatchFrame{Revision: 5,
		Events: [][]byte{encode(t, &pb.WatchResponse{Events: []*mvccpb.Event{event}})}}
	time.Sleep(3 * e.http.Pace.Response)
	lines := bufio.NewReader(response.Body)
	for range 2 { // the answer to the creation, and the event
		if _, err := lines.ReadString('\n'); err != nil {
			t.Fatal(err)
		}
	}
}
