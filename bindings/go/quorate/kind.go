package quorate

import "github.com/quorate/quorate/bindings/go/internal/capi"

// Kind is the category of an error. It says why a call failed.
type Kind int32

// The kinds of errors.
const (
	KindConfig         = Kind(capi.KindConfig)
	KindMisuse         = Kind(capi.KindMisuse)
	KindConversion     = Kind(capi.KindConversion)
	KindNoRows         = Kind(capi.KindNoRows)
	KindClosed         = Kind(capi.KindClosed)
	KindTimeout        = Kind(capi.KindTimeout)
	KindPoolTimeout    = Kind(capi.KindPoolTimeout)
	KindCancelled      = Kind(capi.KindCancelled)
	KindConnect        = Kind(capi.KindConnect)
	KindTLS            = Kind(capi.KindTLS)
	KindAuthentication = Kind(capi.KindAuthentication)
	KindNoLeader       = Kind(capi.KindNoLeader)
	KindNotLeader      = Kind(capi.KindNotLeader)
	KindDisconnected   = Kind(capi.KindDisconnected)
	KindProtocol       = Kind(capi.KindProtocol)
	KindBusy           = Kind(capi.KindBusy)
	KindConstraint     = Kind(capi.KindConstraint)
	KindDatabase       = Kind(capi.KindDatabase)
	KindUnsupported    = Kind(capi.KindUnsupported)
	KindStore          = Kind(capi.KindStore)
	KindNode           = Kind(capi.KindNode)
	KindForked         = Kind(capi.KindForked)
	KindInternal       = Kind(capi.KindInternal)
)

// String returns the name of the kind.
func (k Kind) String() string { return capi.Kind(k).String() }

// Outcome says whether a failed statement may have been applied.
type Outcome int32

const (
	// NotSent means that the statement was never sent completely, so no server can have
	// run it.
	NotSent = Outcome(capi.NotSent)
	// Rejected means that a server reported that it did not apply the statement.
	Rejected = Outcome(capi.Rejected)
	// Unknown means that the statement may have been applied. Retrying may apply it twice.
	Unknown = Outcome(capi.Unknown)
)

// String returns the name of the outcome.
func (o Outcome) String() string { return capi.Outcome(o).String() }
