package kube

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"go.yaml.in/yaml/v2"
	"google.golang.org/protobuf/encoding/protowire"
)

// nest encodes a delimited field.
func nest(number protowire.Number, parts ...string) string {
	return string(protowire.AppendString(protowire.AppendTag(nil, number, delimited), strings.Join(parts, "")))
}

func num(number protowire.Number, value int64) string {
	return string(protowire.AppendVarint(protowire.AppendTag(nil, number, varint), uint64(value)))
}

func stored(apiVersion, kind string, fields ...string) []byte {
	return []byte(objectPrefix + nest(1, nest(1, apiVersion), nest(2, kind)) + nest(2, fields...))
}

func configMap(key, value string) []byte {
	return stored("v1", "ConfigMap", nest(2, nest(1, key), nest(2, value)))
}

func revision(document string) []byte {
	return stored("apps/v1", "ControllerRevision", nest(2, nest(1, document)))
}

var examples = map[string]struct {
	value []byte
	// want follows the lines of apiVersion and kind.
	want string
}{
	"only a zero that was set": {
		stored("apps/v1", "Deployment", nest(1, nest(1, "web"), nest(2), nest(8)), nest(2, num(1, 0), num(5, 0))),
		"metadata:\n  name: web\nspec:\n  replicas: 0\n",
	},
	"times": {
		stored("coordination.k8s.io/v1", "Lease", nest(1, nest(8, num(1, 60))), nest(2, nest(4, num(1, 1), num(2, 5000)))),
		"metadata:\n  creationTimestamp: \"1970-01-01T00:01:00Z\"\nspec:\n  renewTime: \"1970-01-01T00:00:01.000005Z\"\n",
	},
	"ports by number and name": {
		stored("v1", "Service", nest(2, nest(1, nest(4, num(2, 80))), nest(1, nest(4, num(1, 1), nest(3, "http"))))),
		"spec:\n  ports:\n  - targetPort: 80\n  - targetPort: http\n",
	},
	"bytes": {stored("v1", "Secret", nest(2, nest(1, "a"), nest(2, "abc"))), "data:\n  a: YWJj\n"},
	"unknown fields": {
		stored("v1", "Pod", num(90, -1), nest(91, "hi"), nest(92, nest(1, "a")), nest(91, "\xff")),
		"\"90\": -1\n\"91\":\n- hi\n- !!binary /w==\n\"92\":\n  \"1\": a\n",
	},
	"embedded fields": {
		stored("v1", "Pod", nest(2, nest(1, num(99, 1), nest(2, nest(2), num(99, 2))))),
		"spec:\n  volumes:\n  - \"2.99\": 2\n    \"99\": 1\n    emptyDir: {}\n",
	},
	"unknown kind":     {stored("v9", "New", nest(1, nest(1, "a")), num(2, 7)), "metadata:\n  name: a\n\"2\": 7\n"},
	"without metadata": {stored("v9", "New", num(1, 7)), "\"1\": 7\n"},
	"trailing blanks":  {configMap("f", "a \n\tb\n"), "data:\n  f: |\n    a \n    \tb\n"},
	"carriage returns": {configMap("f", "a\r\nb"), "data:\n  f: \"\\\n    a\\r\\n\\\n    b\"\n"},
	"JSON": {
		revision(`{"a":[9007199254740993,null,[true],[]]}`),
		"data:\n  a:\n  - 9007199254740993\n  - null\n  - - true\n  - []\n",
	},
}

func TestDecode(t *testing.T) {
	for name, example := range examples {
		got, err := Decode(example.value)
		_, body, _ := strings.Cut(string(got), "\nkind: "+Describe(example.value)+"\n")
		if err != nil || body != example.want {
			t.Errorf("%s: %v\n%s\nwant\n%s", name, err, got, example.want)
		}
	}
}

func TestDecode_ReturnsWhatItCannotDecodeWithTheReason(t *testing.T) {
	nested := func(depth int, inner string) []byte {
		return revision(strings.Repeat("[", depth) + inner + strings.Repeat("]", depth))
	}
	for i, c := range []struct {
		value []byte
		err   error
		words string
	}{
		{nil, nil, ""},
		{[]byte(`{"kind":"Widget"}`), nil, ""},
		{[]byte("k8s:enc:aesgcm:v1:key1:\xff"), ErrEncrypted, `aesgcm, "key1"`},
		{[]byte("k8s:enc:\x1b"), ErrEncrypted, ""},
		{stored("v1", "Pod", nest(1, num(1, 0))), ErrDamaged, "metadata: name: a field has the wrong type"},
		{stored("v1", "Pod", nest(1), nest(1)), ErrDamaged, "twice"},
		{stored("v1", "<b>", nest(1)), ErrDamaged, "kind"},
		{nested(depthMax+1, ""), ErrTooLarge, ""},
		{nested(depthMax-1, `"`+strings.Repeat(`a\n`, 100_000)+`"`), ErrTooLarge, ""},
	} {
		got, err := Decode(c.value)
		if !bytes.Equal(got, c.value) || !errors.Is(err, c.err) || err != nil && !strings.Contains(err.Error(), c.words) {
			t.Errorf("case %d: %.100q, %v", i, got, err)
		}
	}
}

func TestDecode_NoticesEveryTruncation(t *testing.T) {
	whole := examples["times"].value
	for size := len(objectPrefix); size < len(whole); size++ {
		if _, err := Decode(whole[:size]); !errors.Is(err, ErrDamaged) || Describe(whole[:size]) != "damaged" {
			t.Errorf("%d bytes: %v", size, err)
		}
	}
}

func TestDecode_StopsGuessingAtTheDepthLimit(t *testing.T) {
	var deep string
	for range 10 * depthMax {
		deep = nest(99, deep)
	}
	got, err := Decode(stored("v1", "Pod", deep))
	if levels := bytes.Count(got, []byte(`"99":`)); err != nil || levels != depthMax+1 {
		t.Errorf("%d levels, %v", levels, err)
	}
}

func TestCutManagedFields_IgnoresTextThatLooksLikeThem(t *testing.T) {
	const lookalike = "\nmanagedFields:\n- manager: fake\n"
	for managers, want := range map[string]string{"": "", nest(17, nest(1, "me")): "  managedFields:\n  - manager: me\n"} {
		metadata := nest(1, nest(1, "a"), nest(12, nest(1, "note"), nest(2, lookalike)), managers)
		whole, err := Decode(stored("v1", "Event", metadata, nest(4, lookalike)))
		before, managed, after := CutManagedFields(whole)
		if err != nil || string(managed) != want || string(before)+want+string(after) != string(whole) {
			t.Errorf("%v, cut %q out of\n%s", err, managed, whole)
		}
	}
}

func FuzzKubernetesObject(f *testing.F) {
	for _, example := range examples {
		f.Add(example.value[len(objectPrefix):])
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		// Few mutations leave an envelope whole, so the data also serves as an object's content.
		inner := string(data)
		for _, value := range [][]byte{[]byte(objectPrefix + inner), stored("v1", "Pod", inner), revision(inner)} {
			got, err := Decode(value)
			if err != nil {
				if !bytes.Equal(got, value) {
					t.Fatalf("%v, but the value became %q", err, got)
				}
				continue
			}
			var read struct{ Kind string }
			err = yaml.Unmarshal(got, &read)
			if err != nil || read.Kind != Describe(value) || bytes.ContainsAny(got, "\x00\x1b\r") {
				t.Fatalf("%v, kind %q in\n%s", err, read.Kind, got)
			}
		}
	})
}

func FuzzKubernetesString(f *testing.F) {
	for _, s := range []string{
		"", "007", "no", "1e3", "0x_f", "1:30", "2026-01-02", "-", "- a", "---", "a: b", "a #b", `{"it's"}`, "<<", "\xff",
		"\n", " a\nb", "\ta\n", "\na\n\n", "a\n ", "a\r\n b", "\u2028", "\ufeff", strings.Repeat("k", 2000),
	} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		entry := nest(12, nest(1, s), nest(2, s))
		got, err := Decode(stored("v1", "Pod", nest(1, entry, nest(14, s))))
		if err != nil {
			t.Fatal(err)
		}
		var read struct {
			Metadata struct {
				Annotations yaml.MapSlice
				Finalizers  []string
			}
		}
		err = yaml.Unmarshal(got, &read)
		if m := read.Metadata; err != nil || m.Annotations[0] != (yaml.MapItem{Key: s, Value: s}) || m.Finalizers[0] != s {
			t.Fatalf("%q was read as %#v, %v from\n%s", s, m, err, got)
		}
	})
}
