package httpserver

import (
	"net/http"
	"net/http/httptest"
	"os"
	"testing"
	"testing/synctest"
	"time"
)

// slowLink is a response that is read at a fixed rate.
type slowLink struct {
	*httptest.ResponseRecorder
	bitsPerSecond int
	deadline      time.Time
}

func (l *slowLink) SetWriteDeadline(t time.Time) error {
	l.deadline = t
	return nil
}

func (l *slowLink) Write(p []byte) (int, error) {
	if time.Sleep(time.Duration(8*len(p)) * time.Second / time.Duration(l.bitsPerSecond)); time.Now().After(l.deadline) {
		return 0, os.ErrDeadlineExceeded
	}
	return len(p), nil
}

func TestPace_ALargeResponseCrossesASlowLink(t *testing.T) {
	for bitsPerSecond, arrives := range map[int]bool{900_000: true, 20_000: true, 1000: false} {
		synctest.Test(t, func(t *testing.T) {
			var link http.ResponseWriter = &slowLink{ResponseRecorder: httptest.NewRecorder(), bitsPerSecond: bitsPerSecond}
			w := &pacedWriter{ResponseWriter: link, pace: DefaultPace, http2: true}
			if _, err := w.Write(make([]byte, 64<<20)); (err == nil) != arrives {
				t.Errorf("at %d bit/s: %v", bitsPerSecond, err)
			}
		})
	}
}
