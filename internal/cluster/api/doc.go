// Package api implements the server and the client of the HTTP/JSON API that ftctl, the leader and the agents use.
//
// Operators connect to the unix socket, which is protected by its file permissions, or over TCP with a certificate from the
// cluster's CA. Any agent forwards requests that need the leader. Hosts connect over TCP with mutual TLS, and are identified by
// the names in their certificates. Raft and archives share the TCP port, and are selected by ALPN. The rest of the cluster's
// code does not deal with HTTP.
//
// Backend lists the requests, grouped by sender. The route tables give each request its path, its required role and its name in
// the audit log. The main tables are in endpoints.go for the requests that the leader answers, in local.go for the other requests
// of operators, and in hostendpoints.go for hosts.
//
// The endpoints under /v1/cluster are published, and described by the OpenAPI document. All others are internal.
//
// The response to a failed request is an ft.Fault.
package api

import "time"

// RaftProtocol is the ALPN protocol of raft on the API port.
const RaftProtocol = "ftagent-raft/1"

const httpProtocol = "http/1.1"

const (
	// headerHost names the host that sends a request. It identifies the sender of requests whose body does not.
	headerHost = "X-Ftagent-Host"
	// headerForwarded names the agent that forwarded an operator's request. A request is forwarded only once.
	headerForwarded = "X-Ftagent-Forwarded"
	// headerOperator carries the operator's name, as authenticated by the agent that forwarded the request.
	headerOperator = "X-Ftagent-Operator"
	// headerCluster carries the cluster ID of the sending host. An agent that has no cluster ID omits it.
	headerCluster = "X-Ftagent-Cluster"
)

const (
	// reportMax limits the body of a report. A thousand guests take about 0.5 MiB.
	reportMax = 8 << 20
	// bodyMax limits the body of every other request.
	bodyMax = 1 << 20
	// answerMax limits the size of a response, or of one event of a stream, that a client reads.
	answerMax = 64 << 20
)

const (
	// connectTimeout limits dialing, and the TLS handshake on either side.
	connectTimeout = 5 * time.Second
	// callTimeout is the client's default timeout for a call.
	callTimeout = 10 * time.Second
	// handlerTimeout limits the work on one request that is not a stream.
	handlerTimeout = 25 * time.Second
	// readTimeout limits receiving a request with its body. net/http also uses it to end the request's context, so it
	// is longer than handlerTimeout.
	readTimeout = 30 * time.Second
	// writeTimeout limits sending an answer, or one event of a stream.
	writeTimeout = 40 * time.Second
	// keepAliveInterval is the interval between keep-alive messages in a stream. A client gives up after streamIdleTimeout without data, so two
	// of them may be lost.
	keepAliveInterval = 15 * time.Second
	streamIdleTimeout = 3 * keepAliveInterval
	// clientIdleTimeout is how long a client keeps an unused connection. It is shorter than the server's serverIdleTimeout, so that a
	// client never sends on a connection that the server is just closing.
	clientIdleTimeout = 90 * time.Second
	serverIdleTimeout = 2 * time.Minute
	// connMaxAge is the age after which the server closes a connection, so that the next one is authenticated with the current
	// certificates.
	connMaxAge = time.Hour
	// shutdownGrace is how long a stopping server waits for requests in progress.
	shutdownGrace = 3 * time.Second
)
