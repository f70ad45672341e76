// Package objects compares troupectl's decoder with Kubernetes' own types, and generates the decoder's table from them.
// After raising Kubernetes' modules, write the table anew:
//
//	go test -C integration/peers/kubernetes -vet=off ./objects -run Table -table.write
//
// The test on a real kube-apiserver needs micromamba.
package objects
