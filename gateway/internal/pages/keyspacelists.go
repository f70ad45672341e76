package pages

import (
	"troupe/proto"
	"troupe/proto/bytesize"
	"troupe/storeactor"
)

// keyView is the space that one key uses. Key is the key as printed, and Raw has its exact bytes.
type keyView struct {
	Key       string `json:"key"`
	Raw       []byte `json:"key_base64"`
	Cut       bool   `json:"cut"`
	LiveBytes int64  `json:"live_bytes"`
	Revisions int64  `json:"revisions"`
	Bytes     int64  `json:"bytes"`
}

func viewKeys(keys []storeactor.PrefixUse) []keyView {
	views := []keyView{}
	for _, k := range keys {
		views = append(views, keyView{Key: printable(k.Prefix), Raw: k.Prefix, Cut: k.Cut, LiveBytes: k.LiveBytes,
			Revisions: k.Revisions, Bytes: k.Bytes})
	}
	return views
}

// Live returns the formatted size of the key's current version, or "deleted".
func (k keyView) Live() string {
	if k.LiveBytes == 0 {
		return "deleted"
	}
	return bytesize.Format(k.LiveBytes)
}

func keyMessages(keys []keyView) (messages []*proto.KeyspaceKey) {
	for _, k := range keys {
		messages = append(messages,
			&proto.KeyspaceKey{Key: k.Raw, Cut: k.Cut, LiveBytes: k.LiveBytes, Revisions: k.Revisions, Bytes: k.Bytes})
	}
	return messages
}

// keyList is a table of single keys.
type keyList struct {
	Title string
	Keys  []keyView
}

// KeyLists returns the tables of single keys that have rows.
func (v *keyspaceView) KeyLists() (lists []keyList) {
	for _, l := range []keyList{{"Largest keys", v.LargestKeys}, {"Most rewritten keys", v.RewrittenKeys}} {
		if len(l.Keys) > 0 {
			lists = append(lists, l)
		}
	}
	return lists
}

// quotaView is the quota of a key prefix and its usage. UsedBytes is valid only if Known is set.
type quotaView struct {
	Prefix     string `json:"prefix"`
	LimitBytes int64  `json:"limit_bytes"`
	UsedBytes  int64  `json:"used_bytes"`
	Known      bool   `json:"known"`
}

func viewQuotas(quotas []storeactor.PrefixQuotaUse) []quotaView {
	views := []quotaView{}
	for _, q := range quotas {
		views = append(views, quotaView{Prefix: q.Prefix, LimitBytes: q.Limit, UsedBytes: q.Used, Known: q.Known})
	}
	return views
}

// Raw returns the bytes of the prefix.
func (q quotaView) Raw() []byte { return []byte(q.Prefix) }

// Percent is how full the quota is. It may be above 100.
func (q quotaView) Percent() float64 { return 100 * float64(q.UsedBytes) / float64(q.LimitBytes) }

// NearlyFull reports whether the usage is above the threshold of the alert TroupePrefixQuotaNearlyFull.
func (q quotaView) NearlyFull() bool { return q.Percent() > 80 }

func quotaMessages(quotas []quotaView) (messages []*proto.KeyspaceQuota) {
	for _, q := range quotas {
		messages = append(messages,
			&proto.KeyspaceQuota{Prefix: q.Prefix, LimitBytes: q.LimitBytes, UsedBytes: q.UsedBytes, Known: q.Known})
	}
	return messages
}
