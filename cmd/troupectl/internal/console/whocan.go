package console

import (
	"errors"

	"troupe/cmd/troupectl/internal/access"
	"troupe/cmd/troupectl/internal/pager"
)

// whoCanView is the card that says who may use the page's key or folder. The parameter "who" asks for it.
type whoCanView struct {
	access.Report
	// Instead says why there is no Report.
	Instead string
}

func (v *visit) askedWhoCan() bool { return v.Here.Get("who") != "" }

func (v *visit) whoCanUseKey(key string) *whoCanView { return v.whoCan(access.Keys{Key: []byte(key)}) }

func (v *visit) whoCanUseFolder(prefix string) *whoCanView {
	keys := pager.Prefix(prefix)
	return v.whoCan(access.Keys{Key: keys.Key, RangeEnd: keys.End})
}

// whoCan returns nil unless the user has asked. A failure leaves the rest of the page as it is.
func (v *visit) whoCan(keys access.Keys) *whoCanView {
	if !v.askedWhoCan() {
		return nil
	}
	view := &whoCanView{}
	err := v.needQuorum()
	if err == nil {
		view.Report, err = access.Find(v.ctx, v.Source.Client, v.env.CommandTimeout(), keys)
	}
	if errors.Is(err, access.ErrNotRoot) {
		view.Instead = "Your user may not see the users and roles, which takes the root role."
	} else if err != nil {
		p := v.explain(err)
		view.Instead = p.Sentence + " " + p.Detail
	}
	view.Keys = keys
	return view
}
