package planted

import "troupe/integration/internal/history"

// Mistakes has one or more for each guarantee. Those in the store depend on the index, so that all members make them
// alike, and no comparison of hashes notices.
var Mistakes = []Mistake{
	{
		Name: "lost-write", Breaks: history.Durability, file: "storeactor/internal/mvcc/put.go",
		right: "w.put(e, r.Key, value, lease)",
		wrong: "if w.m.applied%29 != 0 { w.put(e, r.Key, value, lease) }",
	},
}
