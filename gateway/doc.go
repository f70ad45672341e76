// Package gateway serves etcd's client API over gRPC and HTTP. It holds no cluster state: every response comes from the
// actors behind it.
//
// Make a Server with New, and give it listeners (ServeClients, ServeMetrics, ServeDebug). Config.Serving says when
// the member has caught up. To shut down, call GoAway and then Stop.
//
// This package only assembles the packages under internal/, which DESIGN.md describes. A request passes them in this
// order:
//
//	       +- gRPC -------------------+
//	conn --+                          +- api (admission, wire) - guard - intake - actors
//	       +- httpserver -+- jsonapi -+
//	                      +- pages
package gateway
