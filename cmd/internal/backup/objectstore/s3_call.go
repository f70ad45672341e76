package objectstore

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"troupe/actors"
	"troupe/proto/printable"
)

const (
	// defaultStallTimeout ends a request that has neither sent nor received anything for this long.
	defaultStallTimeout = 10 * time.Second
	// defaultFirstPause is the longest pause before the first retry. The real pause is random, and at least half as long.
	// The pause doubles for each retry, and the S3 library adds up to 200 ms to each, so all attempts together take about
	// two seconds.
	defaultFirstPause = 50 * time.Millisecond
	attemptsMax       = 6
	// stallsMax is the number of stalled attempts after which a call fails. It allows one retry, because a firewall may
	// have dropped an idle connection.
	stallsMax = 2
	// messageRunesMax limits how much of the server's message an error quotes.
	messageRunesMax = 400
)

var errStalled = errors.New("the server made no progress")

// transientCodes are the S3 error codes that are retried although their status is 400 or 409.
// ConditionalRequestConflict means that another write of the same name is in progress. That write may still fail, so
// only a retry shows whether the object exists.
var transientCodes = []string{
	"ConditionalRequestConflict", "OperationAborted", "RequestTimeout", "IncompleteBody", "BadDigest",
	"XAmzContentSHA256Mismatch", "ExpiredToken",
}

// requestError is the error of a failed request. It does not wrap the S3 library's error, which may contain
// credentials.
type requestError struct {
	text, code string
	// status is the HTTP status, or 0 if there was no response.
	status    int
	transient bool
}

func (e *requestError) Error() string { return e.text }

// notImplemented reports whether err means that the server does not support a feature of the request. The error code is
// checked as well as the status, because Alibaba OSS sends NotImplemented with status 400.
func notImplemented(err error) bool {
	e, ok := errors.AsType[*requestError](err)
	return ok && (e.status == http.StatusNotImplemented || e.code == "NotImplemented")
}

// isNoSuchKey reports whether the S3 server itself responded with NoSuchKey. The S3 library also uses that code for any
// 404 without an S3 error document, such as a 404 from a proxy. Those do not count.
func isNoSuchKey(err error) bool {
	response := minio.ToErrorResponse(err)
	return response.Code == minio.NoSuchKey && response.XMLName.Local != ""
}

// request is one attempt at an operation.
type request func(ctx context.Context, c minio.Core) error

// call runs a request, and retries it after a transient error or a stall.
func (b *bucket) call(ctx context.Context, do request) error {
	for attempt, stalls := 1, 0; ; attempt++ {
		err := b.attempt(ctx, do)
		if errors.Is(err, errStalled) {
			b.transport.CloseIdleConnections()
			stalls++
		} else if e, ok := errors.AsType[*requestError](err); !ok || !e.transient {
			return err
		}
		if attempt == attemptsMax || stalls == stallsMax {
			return err
		}
		if ended := pause(ctx, b.firstPause<<(attempt-1)); ended != nil {
			return fmt.Errorf("%w after: %w", ended, err)
		}
	}
}

// attempt runs a request once, with a new S3 client. Creating a client costs only microseconds, and has two benefits.
// The client's transport applies ctx even to library calls that take no context. And attempt knows which keys the
// request used, so it can remove them from an error.
func (b *bucket) attempt(ctx context.Context, do request) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	keys, err := b.keys(ctx)
	if err != nil {
		return err
	}
	watched, cancel := context.WithCancel(ctx)
	defer cancel()
	timer := time.AfterFunc(b.stallTimeout, cancel)
	defer timer.Stop()
	moved := func() {
		timer.Reset(b.stallTimeout)
		actors.Progress(ctx)
	}
	region := *b.region.Load()
	client, err := minio.NewCore(b.config.endpoint.Host, &minio.Options{
		Creds:     credentials.NewStaticV4(keys.id, keys.secret, keys.token),
		Secure:    b.config.endpoint.Scheme == "https",
		Transport: &watchedTransport{watched, b.transport, moved},
		Region:    region, BucketLookup: b.config.lookup, MaxRetries: 1,
	})
	if err != nil {
		return err
	}
	client.SetS3EnableDualstack(strings.Contains(b.config.endpoint.Host, ".dualstack."))
	err = do(watched, *client)
	switch {
	case err == nil || errors.Is(err, ErrExists) || errors.Is(err, ErrNotFound):
		return err
	case ctx.Err() != nil:
		return ctx.Err()
	case watched.Err() != nil:
		return fmt.Errorf("%w for %v (%s)", errStalled, b.stallTimeout, &b.config.endpoint)
	}
	failure := classify(err, keys)
	if named := minio.ToErrorResponse(err).Region; named != region && regionPattern.MatchString(named) &&
		failure.status >= http.StatusMovedPermanently && failure.status <= http.StatusBadRequest {
		b.region.Store(&named)
		failure.transient = true
	}
	return failure
}

// classify converts an error of the S3 library into a requestError. It decides whether the error is transient, and
// removes the keys k from the text.
func classify(err error, k keys) *requestError {
	e := &requestError{text: err.Error()}
	if response, ok := errors.AsType[minio.ErrorResponse](err); ok {
		e.status, e.code = response.StatusCode, response.Code
		e.transient = e.status >= http.StatusInternalServerError && e.status != http.StatusNotImplemented ||
			e.status == http.StatusRequestTimeout || e.status == http.StatusTooManyRequests ||
			slices.Contains(transientCodes, response.Code)
		if response.XMLName.Local != "" {
			e.text = fmt.Sprintf("%s (%d %s)", e.text, e.status, response.Code)
		} else if e.status != 0 {
			e.text = fmt.Sprintf("the endpoint responded with %d %s and no S3 error", e.status, http.StatusText(e.status))
		}
	} else if _, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		e.text += "; the URL parameter ca-file adds a private CA"
	} else {
		e.transient = !errors.Is(err, http.ErrSchemeMismatch)
	}
	e.text = printable.String(fmt.Sprintf("%.*s", messageRunesMax, k.redact(e.text)))
	return e
}
