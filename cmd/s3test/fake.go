package s3test

import (
	"bytes"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"testing"
)

// Fault is what happens to a request.
type Fault int

// The faults. A stall lasts until the client gives up or Set is called; then the connection is dropped.
const (
	none           Fault = iota
	Fail                 // respond with 503 and do nothing
	FailAfterStore       // do the work, then respond with 500
	Stall                // do nothing and send nothing
	StallBody            // do the work, send half of the response's body, and stall
	CutBody              // do the work, send half of the response's body, and drop the connection
	Conflict             // respond to a PUT with 409 ConditionalRequestConflict
)

// Conditions is how a server treats If-None-Match on a PUT.
type Conditions int

// The ways to treat If-None-Match.
const (
	Enforce Conditions = iota
	Ignore
	Reject             // respond with 501
	RejectAsBadRequest // respond with 400 and the code NotImplemented, as Alibaba OSS does
)

// Behavior is how the fake responds. The zero value is a healthy server.
type Behavior struct {
	Fault Fault
	// Only limits the fault to the requests for which it returns true. Calls do not overlap, and must not use the Fake.
	Only func(r *http.Request) bool
	// PageSize is the most entries in a page of a listing. 0 means 1000.
	PageSize   int
	Conditions Conditions
	// AccessKey is accepted instead of the package's. Signatures are not checked.
	AccessKey string
	// Region, if set, is the only one for which requests may be signed.
	Region string
}

// Fake is an S3 server in memory that knows PUT, GET and DELETE of objects, and ListObjectsV2.
type Fake struct {
	Bucket

	mu       sync.Mutex
	behavior Behavior
	// changed is closed by Set.
	changed          chan struct{}
	objects          map[string][]byte
	requests, faults int
}

// NewFake starts a healthy server with an empty bucket, until the test ends.
func NewFake(t testing.TB) *Fake {
	f := &Fake{changed: make(chan struct{}), objects: map[string][]byte{}}
	server := httptest.NewServer(f)
	f.Endpoint = server.URL
	t.Cleanup(func() {
		f.Set(Behavior{})
		server.CloseClientConnections()
		server.Close()
	})
	return f
}

// Set replaces the behavior, and ends the requests that are stalled.
func (f *Fake) Set(b Behavior) {
	f.mu.Lock()
	defer f.mu.Unlock()
	close(f.changed)
	f.behavior, f.changed = b, make(chan struct{})
}

// Counts returns how many requests have arrived, and how many of them got a fault.
func (f *Fake) Counts() (requests, faults int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.requests, f.faults
}

// Keys returns the keys of all objects, sorted.
func (f *Fake) Keys() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Sorted(maps.Keys(f.objects))
}

// Object returns a copy of an object, or nil.
func (f *Fake) Object(key string) []byte {
	f.mu.Lock()
	defer f.mu.Unlock()
	return bytes.Clone(f.objects[key])
}

// SetObject creates or replaces an object. nil removes it.
func (f *Fake) SetObject(key string, data []byte) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.objects[key] = bytes.Clone(data)
	if data == nil {
		delete(f.objects, key)
	}
}

// ServeHTTP lets a test put the fake behind a server of its own.
func (f *Fake) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	response := httptest.NewRecorder()
	fault, changed := f.respond(response, r, body)
	maps.Copy(w.Header(), response.Header())
	data := response.Body.Bytes()
	if fault != Stall && fault != StallBody && fault != CutBody {
		w.WriteHeader(response.Code)
		_, _ = w.Write(data) // the client may be gone
		return
	}
	if len(data) > 0 {
		w.WriteHeader(response.Code)
		_, _ = w.Write(data[:len(data)/2])
		_ = http.NewResponseController(w).Flush()
	}
	if fault != CutBody {
		select {
		case <-changed:
		case <-r.Context().Done():
		}
	}
	panic(http.ErrAbortHandler)
}

// respond decides a request's fault and writes the whole response.
func (f *Fake) respond(w http.ResponseWriter, r *http.Request, body []byte) (Fault, <-chan struct{}) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.requests++
	b := f.behavior
	fault := b.Fault
	if fault == none || fault == Conflict && r.Method != http.MethodPut || b.Only != nil && !b.Only(r) {
		fault = none
	} else {
		f.faults++
	}
	switch fault {
	case Stall:
	case Fail:
		writeError(w, http.StatusServiceUnavailable, "SlowDown", "Reduce the request rate.")
	case Conflict:
		writeError(w, http.StatusConflict, "ConditionalRequestConflict", "Another write is under way.")
	case FailAfterStore:
		f.execute(httptest.NewRecorder(), r, body)
		writeError(w, http.StatusInternalServerError, "InternalError", "Try again.")
	default:
		f.execute(w, r, body)
	}
	return fault, f.changed
}
