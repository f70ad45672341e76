package mvcc

import (
	"testing"

	"troupe/storeactor/internal/storetest"
)

func TestMain(m *testing.M) { storetest.RunSeeded(m) }
