package pages

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"html"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protojson"

	"troupe/proto"
	"troupe/storeactor"
)

func newScanFixture(t *testing.T,
	scan func(context.Context, storeactor.KeyspaceQuery) (storeactor.Keyspace, error)) *fixture {
	return newFixture(t, &fakeMember{scan: scan})
}

func aReport() storeactor.Keyspace {
	use := storeactor.PrefixUse{Prefix: []byte("/registry/pods/"), Keys: 3, LiveBytes: 300, Revisions: 5, Bytes: 500}
	odd := storeactor.PrefixUse{Prefix: []byte("\xfa\n/"), Cut: true, Revisions: 1, Bytes: 40}
	bare := storeactor.PrefixUse{Keys: 1, LiveBytes: 10, Revisions: 1, Bytes: 10}
	return storeactor.Keyspace{Prefixes: []storeactor.PrefixUse{use, odd, bare}, OtherPrefixes: 2,
		Others: storeactor.PrefixUse{Keys: 2, LiveBytes: 6, Revisions: 2, Bytes: 6}, From: 7, Through: 9, Compacted: 4,
		Total:         storeactor.PrefixUse{Keys: 6, LiveBytes: 316, Revisions: 9, Bytes: 556},
		Sizes:         storeactor.FileSizes{Total: 1 << 20, InUse: 1 << 19},
		LargestKeys:   []storeactor.PrefixUse{{Prefix: []byte("<b>"), Keys: 1, LiveBytes: 2048, Revisions: 1, Bytes: 2048}},
		RewrittenKeys: []storeactor.PrefixUse{{Prefix: []byte("gone\n"), Revisions: 7, Bytes: 70}},
		Quotas: []storeactor.PrefixQuotaUse{
			{Prefix: "/full/", Limit: 1 << 20, Used: 1 << 20, Known: true},
			{Prefix: "/new/", Limit: 1 << 20}}}
}

func TestKeyspace_TablePageAndWhatIsAskedFor(t *testing.T) {
	var asked storeactor.KeyspaceQuery
	e := newScanFixture(t, func(_ context.Context, q storeactor.KeyspaceQuery) (storeactor.Keyspace, error) {
		asked = q
		return aReport(), nil
	})
	status, body := get(t, e, "/debug/keyspace")
	if status != 200 || asked.Depth != 2 || asked.Top != keyspaceTopDefault || len(asked.Within) > 0 {
		t.Errorf("%d, asked %+v", status, asked)
	}
	for _, want := range []string{"database 1.0 MiB, in use 512 KiB, quota 2.0 GiB; compacted at revision 4",
		"through revision 9",
		"2.0 KiB 2.0 KiB 1 <b>", `70 B deleted 7 "gone\n"`, "1.0 MiB 1.0 MiB 100.0 % /full/", "unknown 1.0 MiB - /new/",
		"500 B 89.9 % 300 B 3 5 /registry/pods/", `"\xfa\n/"…`, "(keys without a /)",
		"(2 other prefixes)", "(all)"} {
		if !strings.Contains(strings.Join(strings.Fields(body), " "), want) {
			t.Errorf("the table lacks %q:\n%s", want, body)
		}
	}
	page := e.page(t, "/debug/keyspace?depth=4&top=7&within=/registry/")
	for _, want := range []string{`?top=7&amp;within_base64=L3JlZ2lzdHJ5Lw&amp;depth=3">Shallower`, ">/registry/<",
		`?top=7&amp;within_base64=L3JlZ2lzdHJ5Lw&amp;depth=5">Deeper`, "<i>2 other prefixes</i>", ">&lt;b&gt;<"} {
		if !strings.Contains(page, want) {
			t.Errorf("the page lacks %q", want)
		}
	}
	if asked.Depth != 4 || asked.Top != 7 || string(asked.Within) != "/registry/" {
		t.Errorf("asked %+v", asked)
	}
	for _, wrong := range []string{"depth=0", "depth=17", "depth=x", "top=1001", "top=-1", "flat=x"} {
		name, _, _ := strings.Cut(wrong, "=")
		if status, body := get(t, e, "/debug/keyspace?"+wrong); status != 400 || !strings.Contains(body, name+"=") {
			t.Errorf("%s: %d %s", wrong, status, body)
		}
	}
}

func TestKeyspace_EveryRowCanBeOpened(t *testing.T) {
	var asked storeactor.KeyspaceQuery
	var prefix string
	e := newScanFixture(t, func(_ context.Context, q storeactor.KeyspaceQuery) (storeactor.Keyspace, error) {
		asked = q
		return storeactor.Keyspace{Compacted: -1, Prefixes: []storeactor.PrefixUse{{Prefix: []byte(prefix), Keys: 2}}}, nil
	})
	_, text := get(t, e, "/debug/keyspace")
	if !strings.Contains(text, "never compacted") || !strings.Contains(text, "--flat") {
		t.Errorf("the text is\n%s", text)
	}
	for _, c := range []struct{ query, row, opens string }{
		{"", "/a/b/", `3 "/a/b/" false`}, {"", "/a/", `2 "/a/" true`}, {"", "", `2 "" true`},
		{"within=/a/b/", "/a/b/c/", `4 "/a/b/c/" false`}, {"within=/a/b/", "/a/b/", `3 "/a/b/" true`},
		{"within=us", "us", `2 "us" true`}, {"flat=true", "user:", `2 "user:" true`}, {"flat=true&within=key", "key", ""},
	} {
		prefix = c.row
		opens := ""
		if link := regexp.MustCompile(`<td><a href="(.*?)"`).FindStringSubmatch(
			e.page(t, "/debug/keyspace?"+c.query)); link != nil {
			e.page(t, "/debug/keyspace"+html.UnescapeString(link[1]))
			opens = fmt.Sprintf("%d %q %t", asked.Depth, asked.Within, asked.Flat)
		}
		if opens != c.opens {
			t.Errorf("row %q of ?%s opens %s, want %s", c.row, c.query, opens, c.opens)
		}
	}
}

// What a report lists can be asked for again, whatever its bytes are.
func TestKeyspace_AnyPrefixOfTheJSONCanBeLookedInto(t *testing.T) {
	var asked []byte
	prefixes := []string{"\xfa\n/", `"\xfa\n/"`, "\xfb\xef\xbe\xff/", "/plain/", "e\u0301/", "\x00\x00\x00"}
	e := newScanFixture(t, func(_ context.Context, q storeactor.KeyspaceQuery) (storeactor.Keyspace, error) {
		asked = q.Within
		var k storeactor.Keyspace
		for _, p := range prefixes {
			k.Prefixes = append(k.Prefixes, storeactor.PrefixUse{Prefix: []byte(p)})
		}
		return k, nil
	})
	_, body := get(t, e, "/debug/keyspace?format=json")
	var report struct {
		Prefixes []struct {
			Bytes string `json:"prefix_base64"`
		}
	}
	if err := json.Unmarshal([]byte(body), &report); err != nil || len(report.Prefixes) != len(prefixes) {
		t.Fatalf("%v in %s", err, body)
	}
	for i, p := range prefixes {
		text := report.Prefixes[i].Bytes
		for _, form := range []string{text, url.QueryEscape(text), strings.TrimRight(text, "="),
			base64.RawURLEncoding.EncodeToString([]byte(p))} {
			asked = nil
			if status, body := get(t, e, "/debug/keyspace?within_base64="+form); status != 200 || string(asked) != p {
				t.Errorf("%q as %s: %d, asked %q: %s", p, form, status, asked, body)
			}
		}
	}
	for _, wrong := range []string{"within_base64=%25", "within_base64=A", "within_base64=QQ&within=a"} {
		if status, body := get(t, e, "/debug/keyspace?"+wrong); status != 400 || !strings.Contains(body, "within_base64=") {
			t.Errorf("%s: %d %s", wrong, status, body)
		}
	}
}

func TestKeyspace_JSONAndMessageAreTheSame(t *testing.T) {
	e := newScanFixture(t, func(context.Context, storeactor.KeyspaceQuery) (storeactor.Keyspace, error) {
		return aReport(), nil
	})
	_, body := get(t, e, "/debug/keyspace?format=json")
	var want, got map[string]any
	if err := json.Unmarshal([]byte(body), &want); err != nil {
		t.Fatalf("%v in %s", err, body)
	}
	message := new(proto.KeyspaceReport)
	err := e.conn.Invoke(within(t), "/"+serviceIntrospect+"/Keyspace", &proto.KeyspaceRequest{}, message)
	if err != nil {
		t.Fatal(err)
	}
	wire, err := protojson.MarshalOptions{UseProtoNames: true, EmitUnpopulated: true}.Marshal(message)
	if err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal(wire, &got); err != nil {
		t.Fatal(err)
	}
	// JSON has text where the message has bytes; and two reports take two times.
	for i, text := range []string{"/registry/pods/", `"\xfa\n/"`, ""} {
		row := want["prefixes"].([]any)[i].(map[string]any)
		if row["prefix"] != text {
			t.Errorf("row %d has the prefix %q, want %q", i, row["prefix"], text)
		}
		row["prefix"] = got["prefixes"].([]any)[i].(map[string]any)["prefix"]
		if row["prefix_base64"] != row["prefix"] { // which the message has as base64 in JSON
			t.Errorf("row %d has the bytes %v, want %v", i, row["prefix_base64"], row["prefix"])
		}
		delete(row, "prefix_base64")
	}
	for _, name := range []string{"others", "total"} {
		row := want[name].(map[string]any)
		if row["prefix_base64"] != "" {
			t.Errorf("%s has the bytes %v", name, row["prefix_base64"])
		}
		delete(row, "prefix_base64")
	}
	for _, name := range []string{"largest_keys", "rewritten_keys"} {
		row := want[name].([]any)[0].(map[string]any)
		row["key"] = row["key_base64"]
		delete(row, "key_base64")
	}
	want["took_seconds"] = got["took_seconds"]
	compareFields(t, "", want, got)
	if len(want) != len(got) || string(message.Prefixes[1].Prefix) != "\xfa\n/" || message.Total.Bytes != 556 {
		t.Errorf("the message is %v, the JSON %s", message, body)
	}
}

func TestKeyspace_AnEmptyScanSaysWhy(t *testing.T) {
	e := newScanFixture(t, func(_ context.Context, q storeactor.KeyspaceQuery) (k storeactor.Keyspace, _ error) {
		if q.Flat {
			k.SkippedKeys = 2
		}
		return k, nil
	})
	for query, want := range map[string]string{"": "No keys.", "within=/x/": "No key begins with /x/.",
		"flat=true": "Every key has a /, and", "flat=true&within=/a/": "Every key has a / after /a/, and"} {
		_, text := get(t, e, "/debug/keyspace?"+query)
		if !strings.Contains(text, want) || !strings.Contains(e.page(t, "/debug/keyspace?"+query), want) {
			t.Errorf("?%s does not say %q:\n%s", query, want, text)
		}
	}
}
