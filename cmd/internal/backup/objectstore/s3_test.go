package objectstore_test

import (
	"bytes"
	"context"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"troupe/cmd/internal/backup/objectstore"
	"troupe/cmd/s3test"
)

// everyCall returns the errors of Create, Read, List and Delete.
func everyCall(t *testing.T, s objectstore.Store, name string) []error {
	errs := []error{s.Create(t.Context(), name, []byte("data")), nil, nil, nil}
	_, errs[1] = s.Read(t.Context(), name, 10)
	_, errs[2] = list(t, s, name)
	errs[3] = s.Delete(t.Context(), name)
	return errs
}

// wantFailure expects an error that says nothing about the object's existence, and holds no key.
func wantFailure(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || errors.Is(err, objectstore.ErrNotFound) || errors.Is(err, objectstore.ErrExists) ||
		!strings.Contains(err.Error(), text) {
		t.Fatalf("got %v, want an error with %q", err, text)
	}
	for _, secret := range []string{s3test.AccessKey, s3test.SecretKey, "SECRET"} {
		if strings.Contains(strings.ReplaceAll(err.Error(), "AWS_SECRET_", ""), secret) {
			t.Fatalf("the error holds a key: %v", err)
		}
	}
}

func wantFailures(t *testing.T, s objectstore.Store, text string) {
	t.Helper()
	for _, err := range everyCall(t, s, "a/1") {
		wantFailure(t, err, text)
	}
}

func serve(t *testing.T, handler http.HandlerFunc) objectstore.Store {
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	return open(t, s3test.Bucket{Endpoint: server.URL}.URL(""))
}

// everyOther selects the first request, the third, and so on.
func everyOther() func(*http.Request) bool {
	n := 0
	return func(*http.Request) bool { n++; return n%2 == 1 }
}

func TestS3_SurvivesTransientFaults(t *testing.T) {
	t.Parallel()
	for name, fault := range map[string]s3test.Fault{
		"503": s3test.Fail, "500 after storing": s3test.FailAfterStore, "cut": s3test.CutBody, "409": s3test.Conflict,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := s3test.NewFake(t)
			s := open(t, f.URL(""))
			f.SetObject("a/2", []byte("theirs"))
			f.SetObject("a/3", []byte("x"))
			f.Set(s3test.Behavior{Fault: fault, Only: everyOther(), PageSize: 1})
			must(t, s.Create(t.Context(), "a/1", []byte("ours")))
			if err := s.Create(t.Context(), "a/2", []byte("their")); !errors.Is(err, objectstore.ErrExists) {
				t.Fatalf("Create of a rival's object: %v", err)
			}
			wantObject(t, s, "a/1", 100, []byte("ours"))
			wantList(t, s, "a", "1:4 2:6 3:1")
			must(t, s.Delete(t.Context(), "a/1"))
			if _, faults := f.Counts(); faults < 2 || len(f.Keys()) != 2 {
				t.Fatalf("%d faults left %q", faults, f.Keys())
			}
		})
	}
}

func TestS3_GivesUp(t *testing.T) {
	t.Parallel()
	f := s3test.NewFake(t)
	s := open(t, f.URL(""))
	f.Set(s3test.Behavior{Fault: s3test.Conflict})
	wantFailure(t, s.Create(t.Context(), "1", nil), "409 ConditionalRequestConflict")
	if requests, _ := f.Counts(); requests != 6 {
		t.Errorf("%d requests, want 6", requests)
	}
	f.SetObject("1", []byte("data"))
	f.Set(s3test.Behavior{Fault: s3test.CutBody})
	_, err := s.Read(t.Context(), "1", 100)
	wantFailure(t, err, "unexpected EOF")
}

func TestS3_ServersWithoutConditionalWrites(t *testing.T) {
	t.Parallel()
	f := s3test.NewFake(t)
	s := open(t, f.URL(""))
	f.Set(s3test.Behavior{Conditions: s3test.Ignore})
	must(t, s.Create(t.Context(), "0", []byte("old")))
	must(t, s.Create(t.Context(), "0", []byte("new")))
	f.Set(s3test.Behavior{Conditions: s3test.Reject})
	must(t, s.Create(t.Context(), "1", []byte("first")))
	before, _ := f.Counts()
	if err := s.Create(t.Context(), "1", []byte("second")); !errors.Is(err, objectstore.ErrExists) {
		t.Fatal(err)
	}
	if after, _ := f.Counts(); after != before+1 {
		t.Errorf("%d requests, want only the check", after-before)
	}
	f.Set(s3test.Behavior{
		Conditions: s3test.Reject, Fault: s3test.FailAfterStore,
		Only: func(r *http.Request) bool { return r.Method == http.MethodPut },
	})
	must(t, s.Create(t.Context(), "2", []byte("unacknowledged")))
	wantList(t, s, "", "0:3 1:5 2:14")
}

func TestS3_ExclusiveDespiteRetries(t *testing.T) {
	t.Parallel()
	for _, conditions := range []s3test.Conditions{s3test.Enforce, s3test.Ignore, s3test.Reject,
		s3test.RejectAsBadRequest} {
		f, selected := s3test.NewFake(t), everyOther()
		f.Set(s3test.Behavior{Conditions: conditions, Fault: s3test.Fail, Only: func(r *http.Request) bool {
			return r.Method == http.MethodPut && selected(r)
		}})
		got, err := objectstore.Exclusive(t.Context(), open(t, f.URL("")), "marker", []byte("data"))
		if err != nil || got != (conditions == s3test.Enforce) {
			t.Errorf("conditions %d: got %t, %v", conditions, got, err)
		}
	}
}

func TestS3_ExclusiveFollowsAServerThatChanges(t *testing.T) {
	t.Parallel()
	f := s3test.NewFake(t)
	s := open(t, f.URL(""))
	for _, conditions := range []s3test.Conditions{s3test.Enforce, s3test.Ignore, s3test.Enforce} {
		f.Set(s3test.Behavior{Conditions: conditions})
		got, err := objectstore.Exclusive(t.Context(), s, "marker", []byte("data"))
		if err != nil || got != (conditions == s3test.Enforce) {
			t.Errorf("conditions %d: got %t, %v", conditions, got, err)
		}
	}
}

func TestS3_RefusalsAreNotMissingObjects(t *testing.T) {
	t.Parallel()
	f := s3test.NewFake(t)
	wantFailures(t, open(t, strings.Replace(f.URL(""), s3test.BucketName, "absent", 1)), "404 NoSuchBucket")
	f.Set(s3test.Behavior{AccessKey: "other"})
	file := writeFile(t, keyLines(s3test.AccessKey, s3test.SecretKey)+"aws_session_token = SECRET/token\n")
	wantFailures(t, openWith(t, f.URL(""), file), "403 InvalidAccessKeyId")
	if requests, _ := f.Counts(); requests != 8 {
		t.Errorf("%d requests for 8 calls", requests)
	}
	wantFailures(t, serve(t, http.NotFound), "404 Not Found and no S3 error")
}

func TestS3_OddResponses(t *testing.T) {
	t.Parallel()
	raw := func(response string) objectstore.Store {
		return serve(t, func(w http.ResponseWriter, _ *http.Request) {
			if conn, _, err := http.NewResponseController(w).Hijack(); err == nil {
				status, rest, _ := strings.Cut(response, "\n")
				fmt.Fprintf(conn, "HTTP/1.1 %s\nConnection: close\nLast-Modified: Wed, 01 Jan 2020 00:00:00 GMT\n%s", status, rest)
				conn.Close()
			}
		})
	}
	wantObject(t, raw("200 OK\nContent-Length: 6\n\nignore"), "1", 3, []byte("ign"))
	wantObject(t, raw("200 OK\nTransfer-Encoding: chunked\n\n2\r\nab\r\n0\r\n\r\n"), "1", 3, []byte("ab"))
	must(t, raw("200 OK\n\n").Delete(t.Context(), "1"))
	for response, want := range map[string]string{
		"200 OK\n\nha": "no length", "206 Partial Content\nContent-Range: bytes 0-3/4\n\nha": "unexpected EOF",
	} {
		_, err := raw(response).Read(t.Context(), "1", 100)
		wantFailure(t, err, want)
	}
	for body, want := range map[string]string{
		"<html></html>": "not a listing",
		"<R><Name>b</Name><IsTruncated>true</IsTruncated><NextContinuationToken>t</NextContinuationToken></R>": "repeats",
	} {
		_, err := list(t, raw("200 OK\n\n"+body), "")
		wantFailure(t, err, want)
	}
}

func TestS3_FollowsTheBucketsRegion(t *testing.T) {
	t.Parallel()
	f := s3test.NewFake(t)
	f.Set(s3test.Behavior{Region: "eu-west-1"})
	s := open(t, f.URL(""))
	must(t, s.Create(t.Context(), "1", nil))
	wantList(t, s, "", "1:0")
	if requests, _ := f.Counts(); requests != 3 {
		t.Errorf("%d requests, want one more than calls", requests)
	}
}

func TestS3_StallsEnd(t *testing.T) {
	t.Parallel()
	for _, fault := range []s3test.Fault{s3test.Stall, s3test.StallBody} {
		f := s3test.NewFake(t)
		f.SetObject("a/1", []byte("data"))
		f.Set(s3test.Behavior{Fault: fault})
		s := open(t, f.URL(""))
		objectstore.SetTimes(s, 30*time.Millisecond, time.Millisecond)
		wantFailures(t, s, "no progress")
	}
	// Nothing accepts, so neither a handshake nor a large upload can finish.
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer listener.Close()
	for _, scheme := range []string{"http://", "https://"} {
		s := open(t, s3test.Bucket{Endpoint: scheme + listener.Addr().String()}.URL(""))
		objectstore.SetTimes(s, 30*time.Millisecond, time.Millisecond)
		wantFailure(t, s.Create(t.Context(), "1", make([]byte, 1<<20)), "no progress")
	}
}

func TestS3_CancelledListingEndsWithAnError(t *testing.T) {
	t.Parallel()
	f := s3test.NewFake(t)
	f.SetObject("1", []byte{})
	f.SetObject("2", []byte{})
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	f.Set(s3test.Behavior{PageSize: 1, Fault: s3test.Stall, Only: func(r *http.Request) bool {
		if r.URL.Query().Has("continuation-token") {
			cancel()
		}
		return ctx.Err() != nil
	}})
	items := 0
	err := open(t, f.URL("")).List(ctx, objectstore.Range{}, func(objectstore.Item) { items++ })
	if items != 1 || !errors.Is(err, context.Canceled) {
		t.Fatal(items, err)
	}
}

func TestS3_PrivateCA(t *testing.T) {
	server := httptest.NewUnstartedServer(s3test.NewFake(t))
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	defer server.Close()
	url := s3test.Bucket{Endpoint: server.URL}.URL("")
	_, err := list(t, open(t, url), "")
	wantFailure(t, err, "ca-file")
	authority := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}))
	ca := writeFile(t, authority)
	must(t, open(t, url+"&ca-file="+ca).Create(t.Context(), "1", []byte("data")))
	t.Setenv("AWS_CA_BUNDLE", ca)
	wantList(t, open(t, url), "", "1:4")
	pasted := strings.NewReplacer("\n", "\r", " ", "\u00a0").Replace(authority)
	t.Setenv("AWS_CA_BUNDLE", writeFile(t, "\ufeff# old\r\n\ufeff"+pasted))
	wantList(t, open(t, url), "", "1:4")
	t.Setenv("AWS_CA_BUNDLE", writeFile(t, "text"))
	_, err = objectstore.Open(url, "")
	wantFailure(t, err, "no PEM block")
}

func TestS3_ResendsWhatWasDamaged(t *testing.T) {
	t.Parallel()
	f := s3test.NewFake(t)
	var damaged atomic.Bool
	s := serve(t, func(w http.ResponseWriter, r *http.Request) {
		if !damaged.Swap(true) {
			r.Body = io.NopCloser(strings.NewReader("dada"))
		}
		f.ServeHTTP(w, r)
	})
	must(t, s.Create(t.Context(), "1", []byte("data")))
	if got := f.Object("1"); !bytes.Equal(got, []byte("data")) {
		t.Fatalf("stored %q", got)
	}
}
