package wire

// DiskStallWarning begins the status warning of a node whose disk is stalled. Nodes and CLIs of other releases match
// this text, so it must never change.
const DiskStallWarning = "the disk is not responding"
