package server

// Left to itself Linux keeps up to 4 MB for each client who does not read, and as much of one who is not read: memory that
// counts against a container's limit, and that no limit of ours sees. Anybody may come to the HTTP port, and nearly all
// that is said there is short. The RESP server sees to what is unread by itself.
const (
	// What is unsent is beyond the bytes that are on their way, so a long and fast line stays full.
	unsentToRedis, unsentToBrowsers = 128 << 10, 16 << 10
	// unreadOfBrowsers is also how much one can send in a round trip.
	unreadOfBrowsers = 16 << 10
)

// boundBuffers has the connections of the doors keep to these.
func boundBuffers(bare doors) doors {
	return doors{
		http: boundUnsent(boundUnread(bare.http, unreadOfBrowsers), unsentToBrowsers),
		resp: boundUnsent(bare.resp, unsentToRedis),
	}
}
