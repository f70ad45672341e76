package urltext

import "testing"

func TestPlain(t *testing.T) {
	for text, want := range map[string]string{
		"https://[10.0.0.1]:2379":                         "https://10.0.0.1:2379",
		"[10.0.0.1]:2379":                                 "10.0.0.1:2379",
		"a=http://[10.0.0.1]:1,b=http://[192.168.0.20]:2": "a=http://10.0.0.1:1,b=http://192.168.0.20:2",
		"https://[2001:db8::1]:2379":                      "",
		"https://[::ffff:10.0.0.1]:2379":                  "",
		"https://[name]:2379":                             "",
		"unix:///run/[10.0.0.1]":                          "",
	} {
		if want == "" {
			want = text
		}
		if got := Plain(text); got != want {
			t.Errorf("Plain(%q) = %q, want %q", text, got, want)
		}
	}
}
