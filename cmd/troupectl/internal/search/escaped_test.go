package search

import (
	"encoding/json"
	"fmt"
	"testing"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/encoding/protowire"
)

func field(number protowire.Number, content string) string {
	return string(protowire.AppendString(protowire.AppendTag(nil, number, protowire.BytesType), content))
}

// configMap has a file in its field data, which is 2, or binaryData, which is 3.
func configMap(number protowire.Number, file string) string {
	return "k8s\x00" + field(1, field(1, "v1")+field(2, "ConfigMap")) +
		field(2, field(1, field(1, "shop"))+field(number, field(1, "f")+field(2, file)))
}

func TestSearch_FindsWhatTheShownFormEscapes(t *testing.T) {
	windows := configMap(2, "host=\"db-1\"\r\npath=C:\\data\r\n")
	for _, c := range []struct{ text, value, want string }{
		{`host="db-1"`, windows, `6:host="db-1" +0`},
		{`C:\data`, windows, `6:path=C:\data +0`},
		{`path`, windows, `8:    path=C:\\data\r\n" +0`},
		{`it's`, configMap(2, `"it's" 'a'`), `6:"it's" 'a' +0`},
		{`db-1`, configMap(3, "\xff db-1"), "6:\xff db-1 +0"},
		{`k8s`, windows, "+0"}, // only the encoding has it
		{`a&b`, "{\"x\": \"\\\\\",\n\"url\": \"a\\u0026b\"}", "2:a&b +0"},
		{`"x"`, `["\"x\"\n\"x\"", "\"x\""]`, `1:"x" +2`},
		{`"pool": 20,`, `{"pool":20,"b":1}`, `2:  "pool": 20, +0`}, // as the console indents it
		{`  "b"`, `{"pool":20,"b":1}`, `3:  "b": 1 +0`},
		{`"pool": 21`, `{"pool":20,"b":1}`, "+0"},
		{`a&b`, `"a\u0026b" is not JSON`, "+0"},
	} {
		s := &Search{query: Query{Pattern: compile(t, Syntax{}, c.text), LinesMax: 1}}
		m, _ := s.match(t.Context(), &mvccpb.KeyValue{Key: []byte("/"), Value: []byte(c.value)})
		var got string
		for _, line := range m.Lines {
			got += fmt.Sprintf("%d:%s ", line.Number, line.Excerpt)
		}
		got += fmt.Sprint("+", m.MoreLines)
		if got != c.want {
			t.Errorf("%q in %q: got %q, want %q", c.text, c.value, got, c.want)
		}
	}
}

func TestSearch_OnlyAnExpressionWithoutAnchorsLooksIntoEscapedStrings(t *testing.T) {
	const value = `{"file": "Host=\"db-1\""}`
	for text, want := range map[string]bool{
		`Host="db-\d"`: true, `\w+="db`: true, `^[^{]`: false, `[^}]$`: false, `x|(\AHost)`: false, `^\{"file`: true,
	} {
		for _, ignoreCase := range []bool{false, true} {
			s := &Search{query: Query{Pattern: compile(t, Syntax{Regexp: true, IgnoreCase: ignoreCase}, text)}}
			if _, got := s.match(t.Context(), &mvccpb.KeyValue{Key: []byte("{}"), Value: []byte(value)}); got != want {
				t.Errorf("%s, ignoring case %v: found %v", text, ignoreCase, got)
			}
		}
	}
}

func TestSearch_ParsesNoValueThatCannotMatch(t *testing.T) {
	value := []byte(`{"url": "http:\/\/DB\/Shop"}`)
	absent := compile(t, Syntax{IgnoreCase: true}, "db/orders")
	if allocations := testing.AllocsPerRun(10, func() { absent.escapedLines(value, nil, 0) }); allocations > 0 {
		t.Errorf("%v allocations", allocations)
	}
	if lines, _ := compile(t, Syntax{IgnoreCase: true}, "db/SHOP").escapedLines(value, nil, 0); len(lines) != 1 {
		t.Errorf("got %v", lines)
	}
}

func TestAppendUnescaped_AgreesWithAParser(t *testing.T) {
	for _, text := range []string{`a\"\\\/\b\f\n\r\t`, `\u0064\u041F\ud83d\ude00é`, `\\u0041`, `\`, `\u12`, `\uzzzz`} {
		got := string(appendUnescaped(nil, []byte(text)))
		var want string
		if json.Unmarshal([]byte(`"`+text+`"`), &want) == nil && got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}
