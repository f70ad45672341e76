package s3test

import (
	"bytes"
	"cmp"
	"crypto/md5"
	"encoding/base64"
	"encoding/hex"
	"encoding/xml"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

var (
	// scopePattern finds the access key and the region in an Authorization header.
	scopePattern = regexp.MustCompile(`Credential=([^/]*)/\d+/([^/]*)/`)
	modified     = time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC)
)

// execute does what a healthy server does. The caller holds the lock.
func (f *Fake) execute(w http.ResponseWriter, r *http.Request, body []byte) {
	bucket, key, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/"), "/")
	if strings.HasPrefix(r.Host, BucketName+".") {
		bucket, key = BucketName, strings.TrimPrefix(r.URL.Path, "/")
	}
	authorization := r.Header.Get("Authorization")
	scope := scopePattern.FindStringSubmatch(authorization)
	switch {
	case scope == nil || scope[1] != cmp.Or(f.behavior.AccessKey, AccessKey):
		// Like real servers, it repeats credentials.
		writeError(w, http.StatusForbidden, "InvalidAccessKeyId",
			fmt.Sprintf("Unknown key: %s %s", r.Header.Get("X-Amz-Security-Token"), authorization))
	case f.behavior.Region != "" && scope[2] != f.behavior.Region:
		w.Header().Set("X-Amz-Bucket-Region", f.behavior.Region)
		writeError(w, http.StatusBadRequest, "AuthorizationHeaderMalformed", "The region is wrong.")
	case bucket != BucketName:
		writeError(w, http.StatusNotFound, "NoSuchBucket", "The bucket does not exist.")
	case key == "" && r.Method == http.MethodGet && r.URL.Query().Get("list-type") == "2":
		f.list(w, r.URL.Query())
	case key != "" && r.Method == http.MethodGet:
		f.get(w, r, key)
	case key != "" && r.Method == http.MethodPut:
		f.put(w, r, key, body)
	case key != "" && r.Method == http.MethodDelete:
		delete(f.objects, key)
		w.WriteHeader(http.StatusNoContent)
	default:
		writeError(w, http.StatusMethodNotAllowed, "MethodNotAllowed", "The fake does not know this request.")
	}
}

func (f *Fake) get(w http.ResponseWriter, r *http.Request, key string) {
	data, exists := f.objects[key]
	switch {
	case !exists:
		writeError(w, http.StatusNotFound, "NoSuchKey", "The key does not exist.")
	case len(data) == 0 && r.Header.Get("Range") != "":
		writeError(w, http.StatusRequestedRangeNotSatisfiable, "InvalidRange", "The range is not satisfiable.")
	default:
		w.Header().Set("Content-Type", "application/octet-stream")
		http.ServeContent(w, r, "", modified, bytes.NewReader(data))
	}
}

func (f *Fake) put(w http.ResponseWriter, r *http.Request, key string, body []byte) {
	_, exists := f.objects[key]
	conditional := r.Header.Get("If-None-Match") == "*"
	sum := md5.Sum(body)
	switch {
	case conditional && f.behavior.Conditions == Reject:
		writeError(w, http.StatusNotImplemented, "NotImplemented", "A header is not implemented.")
	case conditional && f.behavior.Conditions == RejectAsBadRequest:
		writeError(w, http.StatusBadRequest, "NotImplemented", "A header is not implemented.")
	case r.Header.Get("Content-Md5") != base64.StdEncoding.EncodeToString(sum[:]):
		writeError(w, http.StatusBadRequest, "BadDigest", "Content-MD5 is missing or does not match.")
	case conditional && exists && f.behavior.Conditions == Enforce:
		writeError(w, http.StatusPreconditionFailed, "PreconditionFailed", "The key exists.")
	default:
		f.objects[key] = body
		w.Header().Set("ETag", fmt.Sprintf(`"%x"`, sum))
	}
}

type listedObject struct {
	Key  string
	Size int
}

type listedPrefix struct{ Prefix string }

type listPage struct {
	XMLName               xml.Name `xml:"ListBucketResult"`
	Name, EncodingType    string
	IsTruncated           bool
	NextContinuationToken string `xml:",omitempty"`
	Contents              []listedObject
	CommonPrefixes        []listedPrefix
}

// list responds with a page. A token is the last entry of the page before, in hex.
func (f *Fake) list(w http.ResponseWriter, query url.Values) {
	prefix, delimiter := query.Get("prefix"), query.Get("delimiter")
	after, err := hex.DecodeString(query.Get("continuation-token"))
	if err != nil {
		writeError(w, http.StatusBadRequest, "InvalidArgument", "The token is not valid.")
		return
	}
	isPrefix := map[string]bool{}
	for key := range f.objects {
		rest, inside := strings.CutPrefix(key, prefix)
		first, _, deeper := strings.Cut(rest, delimiter)
		deeper = deeper && delimiter != ""
		if deeper {
			key = prefix + first + delimiter
		}
		if inside && key > max(string(after), query.Get("start-after")) {
			isPrefix[key] = deeper
		}
	}
	entries := slices.Sorted(maps.Keys(isPrefix))
	page := listPage{Name: BucketName, EncodingType: "url"}
	if size := cmp.Or(f.behavior.PageSize, 1000); len(entries) > size {
		entries = entries[:size]
		page.IsTruncated, page.NextContinuationToken = true, hex.EncodeToString([]byte(entries[size-1]))
	}
	for _, entry := range entries {
		if isPrefix[entry] {
			page.CommonPrefixes = append(page.CommonPrefixes, listedPrefix{url.QueryEscape(entry)})
		} else {
			page.Contents = append(page.Contents, listedObject{url.QueryEscape(entry), len(f.objects[entry])})
		}
	}
	data, _ := xml.Marshal(page) // it holds only strings and numbers
	writeXML(w, http.StatusOK, data)
}

func writeError(w http.ResponseWriter, status int, code, message string) {
	data, _ := xml.Marshal(struct { // it holds only strings
		XMLName       xml.Name `xml:"Error"`
		Code, Message string
	}{Code: code, Message: message})
	writeXML(w, status, data)
}

func writeXML(w http.ResponseWriter, status int, data []byte) {
	w.Header().Set("Content-Type", "application/xml")
	w.Header().Set("Content-Length", strconv.Itoa(len(data)))
	w.WriteHeader(status)
	_, _ = w.Write(data) // to a recorder
}
