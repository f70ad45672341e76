package console

import (
	"errors"

	"troupe/cmd/troupectl/internal/access"
	"troupe/cmd/troupectl/internal/pager"
)

// whoCanView is the part of a page that lists who may use the page's key or folder. It is shown only if the URL has the
// parameter "who".
type whoCanView struct {
	access.Report
	// Instead is shown in place of the Report, and explains why there is no report.
	Instead string
}

func (v *visit) askedWhoCan() bool { return v.Here.Get("who") != "" }

func (v *visit) whoCanUseKey(key string) *whoCanView { return v.whoCan(access.Keys{Key: []byte(key)}) }

func (v *visit) whoCanUseFolder(prefix string) *whoCanView {
	keys := pager.Prefix(prefix)
	return v.whoCan(access.Keys{Key: keys.Key, RangeEnd: keys.End})
}

// whoCan finds out who may use keys. It returns nil unless the URL has the parameter "who". An error is reported in the
// view's Instead field, so that the rest of the page is still shown.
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
