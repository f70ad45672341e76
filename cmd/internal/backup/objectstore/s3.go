package objectstore

import (
	"bytes"
	"context"
	"crypto/fips140"
	"crypto/md5"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/minio/minio-go/v7"
)

const (
	// rangeBytesMax limits the end offset in a Range header to a number that every server can parse.
	rangeBytesMax = 1<<31 - 1
	// reserveBytesMax limits the memory that is allocated for a response before its data has arrived.
	reserveBytesMax = 16 << 20
)

// bucket is a Store under a prefix of an S3 bucket.
type bucket struct {
	config    s3Config
	keys      keySource
	transport *http.Transport
	// stallTimeout and firstPause are the defaults, except in tests.
	stallTimeout, firstPause time.Duration
	// region starts as the configured region, and changes if an error response names another region.
	region atomic.Pointer[string]
	// unconditional is set once the server has rejected If-None-Match as not implemented, and has accepted the same
	// request without that header.
	unconditional atomic.Bool
	// enforced counts the writes that the server has rejected because of If-None-Match, that is, because the object
	// existed.
	enforced atomic.Int64
}

func openBucket(location, credentialsFile string) (Store, error) {
	config, err := parseS3(location)
	if err != nil {
		return nil, err
	}
	b := &bucket{config: config, stallTimeout: defaultStallTimeout, firstPause: defaultFirstPause}
	b.region.Store(&config.region)
	if b.transport, err = newTransport(config); err != nil {
		return nil, err
	}
	if b.keys, err = chooseKeys(credentialsFile, config.instance, b.transport); err != nil {
		return nil, err
	}
	return b, nil
}

func (b *bucket) String() string { return b.url("") }

// Server returns the host of a bucket's endpoint, which Store.String omits. It returns "" for a directory.
func Server(s Store) string {
	if b, isBucket := s.(*bucket); isBucket {
		return b.config.endpoint.Host
	}
	return ""
}

func (b *bucket) url(name string) string {
	return strings.TrimSuffix("s3://"+b.config.bucket+"/"+b.config.prefix+name, "/")
}

func (b *bucket) wrap(verb, name string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s %s: %w", verb, b.url(name), err)
}

func (b *bucket) Create(ctx context.Context, name string, data []byte) error {
	if err := checkName(name); err != nil {
		return err
	}
	conditional := !b.unconditional.Load()
	err := b.put(ctx, name, data, conditional)
	if conditional && notImplemented(err) {
		if err = b.put(ctx, name, data, false); err == nil || errors.Is(err, ErrExists) {
			b.unconditional.Store(true)
		}
	}
	return b.wrap("writing", name, err)
}

// put stores an object if its name is free. If conditional is set, the server checks the name. Otherwise put checks it
// with a separate request first.
func (b *bucket) put(ctx context.Context, name string, data []byte, conditional bool) error {
	// Turn off chunked signatures, which many servers do not support. The hash of the whole body is signed instead.
	options := minio.PutObjectOptions{DisableContentSha256: true}
	if conditional {
		options.SetMatchETagExcept("*")
	}
	var md5Sum [md5.Size]byte
	fips140.WithoutEnforcement(func() { md5Sum = md5.Sum(data) }) // MD5 only detects corruption in transit
	sha256Sum := sha256.Sum256(data)
	sent, maybeStored := false, false
	err := b.call(ctx, func(ctx context.Context, c minio.Core) error {
		maybeStored = sent
		if !conditional {
			if _, err := b.get(ctx, c, name, 0); err == nil {
				return ErrExists
			} else if !errors.Is(err, ErrNotFound) {
				return err
			}
		}
		sent = true
		_, err := c.PutObject(ctx, b.config.bucket, b.config.prefix+name, bytes.NewReader(data), int64(len(data)),
			base64.StdEncoding.EncodeToString(md5Sum[:]), hex.EncodeToString(sha256Sum[:]), options)
		if minio.ToErrorResponse(err).StatusCode == http.StatusPreconditionFailed {
			b.enforced.Add(1)
			return ErrExists
		}
		return err
	})
	if !errors.Is(err, ErrExists) || !maybeStored {
		return err
	}
	// The existing object may be from an earlier attempt of this call, whose response was lost. Compare the contents.
	stored, err := b.read(ctx, name, int64(len(data))+1)
	if errors.Is(err, ErrNotFound) || err == nil && !bytes.Equal(stored, data) {
		return ErrExists
	}
	return err
}

func (b *bucket) Read(ctx context.Context, name string, limit int64) ([]byte, error) {
	if err := checkName(name); err != nil {
		return nil, err
	}
	data, err := b.read(ctx, name, limit)
	return data, b.wrap("reading", name, err)
}

func (b *bucket) read(ctx context.Context, name string, limit int64) (data []byte, err error) {
	err = b.call(ctx, func(ctx context.Context, c minio.Core) (err error) {
		data, err = b.get(ctx, c, name, max(0, limit))
		return err
	})
	return data, err
}

// get reads up to limit bytes of an object in one attempt. It is also used to test whether an object exists, because
// the response to a HEAD request would not distinguish a missing object from a missing bucket.
func (b *bucket) get(ctx context.Context, c minio.Core, name string, limit int64) ([]byte, error) {
	var options minio.GetObjectOptions
	options.Set("Range", fmt.Sprintf("bytes=0-%d", min(max(limit, 1), rangeBytesMax)-1))
	body, info, header, err := c.GetObject(ctx, b.config.bucket, b.config.prefix+name, options)
	switch {
	case isNoSuchKey(err):
		return nil, ErrNotFound
	case minio.ToErrorResponse(err).StatusCode == http.StatusRequestedRangeNotSatisfiable:
		return []byte{}, nil // only an empty object has no first byte
	case err != nil:
		return nil, err
	}
	defer body.Close()
	size := info.Size // negative if unknown
	if _, total, ok := strings.Cut(header.Get("Content-Range"), "/"); ok {
		if n, err := strconv.ParseInt(total, 10, 64); err == nil {
			size = n
		}
	}
	want := min(size, limit)
	data := bytes.NewBuffer(make([]byte, 0, min(max(want, 0), reserveBytesMax)+bytes.MinRead))
	if n, err := data.ReadFrom(io.LimitReader(body, limit)); err != nil {
		return nil, err
	} else if n < want {
		return nil, io.ErrUnexpectedEOF
	}
	return data.Bytes(), nil
}

// List implements Store. It relies on the sort order of an S3 listing only to stop early, and it also works with a
// server that ignores start-after.
func (b *bucket) List(ctx context.Context, r Range, visit func(Item)) error {
	if err := checkName(r.Dir); r.Dir != "" && err != nil {
		return err
	}
	prefix, start := b.config.prefix+strings.TrimPrefix(r.Dir+"/", "/"), ""
	if r.After != "" {
		start = prefix + r.After
	}
	for token := ""; ; {
		page, err := b.page(ctx, prefix, start, token)
		if err != nil {
			return b.wrap("listing", r.Dir, err)
		}
		passed := false
		for _, item := range pageItems(page, prefix) {
			if r.Contains(item.Name) {
				visit(item)
			}
			passed = passed || r.Before != "" && item.Name >= r.Before
		}
		if !page.IsTruncated || passed {
			return nil
		}
		start, token = "", page.NextContinuationToken
	}
}

func (b *bucket) page(ctx context.Context, prefix, start, token string) (page minio.ListBucketV2Result, err error) {
	err = b.call(ctx, func(_ context.Context, c minio.Core) (err error) {
		page, err = c.ListObjectsV2(b.config.bucket, prefix, start, token, "/", 0)
		return err
	})
	switch {
	case err != nil:
		return page, err
	case page.Name == "": // any XML document parses as an empty listing
		return page, errors.New("the response is not a listing: check that the endpoint is an S3 server")
	case page.IsTruncated && page.NextContinuationToken == token:
		return page, errors.New("the server repeats a page of the listing")
	}
	return page, nil
}

func pageItems(page minio.ListBucketV2Result, prefix string) []Item {
	items := make([]Item, 0, len(page.Contents)+len(page.CommonPrefixes))
	add := func(key string, size int64) {
		rest, inside := strings.CutPrefix(key, prefix)
		// Skip an object whose key is the prefix itself. Web consoles create such objects to represent folders.
		if name, _, dir := strings.Cut(rest, "/"); inside && name != "" {
			items = append(items, Item{Name: name, Dir: dir, Bytes: size})
		}
	}
	for _, object := range page.Contents {
		add(object.Key, object.Size)
	}
	for _, dir := range page.CommonPrefixes {
		add(dir.Prefix, 0)
	}
	return items
}

func (b *bucket) Delete(ctx context.Context, name string) error {
	if err := checkName(name); err != nil {
		return err
	}
	return b.wrap("deleting", name, b.call(ctx, func(ctx context.Context, c minio.Core) error {
		err := c.RemoveObject(ctx, b.config.bucket, b.config.prefix+name, minio.RemoveObjectOptions{})
		// The library expects status 204, but some servers respond with 200, or with NoSuchKey for a missing object.
		if isNoSuchKey(err) || minio.ToErrorResponse(err).StatusCode == http.StatusOK {
			return nil
		}
		return err
	}))
}
