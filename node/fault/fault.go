// Package fault names what can go wrong with a member of a group: failures with a
// stable code, for people, for their scripts and for other members.
// docs/operations.md says of each code what to do.
package fault

import "github.com/parlorchat/parlor/storage/command"

// Error is a failure with its code and a text that says what to do.
type Error = command.Error

// The codes, beside those of command.Result. They are part of the interface: they are
// added, never changed.
const (
	Locked       = "LOCKED"       // another process uses the data folder
	ReadOnly     = "READONLY"     // the data folder is on a disk that takes no writes
	NotOwner     = "NOTOWNER"     // the data folder belongs to another user
	Formed       = "FORMED"       // the data folder already belongs to a member
	NotFormed    = "NOTFORMED"    // the data folder belongs to no member yet
	Damaged      = "DAMAGED"      // the data folder cannot be used as it is
	BadToken     = "BADTOKEN"     // no token, malformed, unknown or revoked
	TokenExpired = "TOKENEXPIRED" // was valid once
	TokenUsed    = "TOKENUSED"    // has let in as many as it was made for
	WrongCA      = "WRONGCA"      // the server is not of the group that the token names
	WrongCluster = "WRONGCLUSTER" // the peer belongs to another group
	Removed      = "REMOVED"      // this member was taken out of the group for good
	NotMember    = "NOTMEMBER"    // no member of that id
	Quorum       = "QUORUM"       // would leave the group without a majority
	Behind       = "BEHIND"       // the member has not caught up
	Unreachable  = "UNREACHABLE"  // nobody answers there
	Unknown      = "UNKNOWN"      // it was asked for, and may have happened or not
	NotLeader    = "NOTLEADER"    // asked of a member that does not lead
	NoLeader     = "CLUSTERDOWN"  // there is none, or this member knows of none
	Invalid      = "INVALID"      // an argument that makes no sense
	Busy         = "BUSY"         // the same is under way already
	NotBackup    = "NOTBACKUP"    // the file is no backup
	Newer        = "NEWER"        // of a newer program than this one
	Older        = "OLDER"        // of an older program than this one can go on from
	Copied       = "COPIED"       // the data folder is a copy of the member's, or lacks what it had
	NotReady     = "NOTREADY"     // an upgrade cannot be finalized yet
	NoSpace      = "NOSPACE"      // the disk has too little room left
	Exists       = "EXISTS"       // there is something already
	Confirm      = "CONFIRM"      // it loses data: say that this is meant
	Quarantined  = "QUARANTINED"  // this member's state differs from the group's
	Internal     = "INTERNAL"     // a fault of the member that answered
)

// New makes an error with one of the codes.
func New(code, message string) *Error { return &Error{Code: code, Message: message} }
