"""A client of libtorrent, tuned for one delivery on a LAN. tcp-peers.mjs starts it, with its settings as JSON in the only argument."""
import json
import sys
import time
from pathlib import Path

import libtorrent as lt

given = json.loads(sys.argv[1])
is_seed = given["isSeed"]
session = lt.session({
    "listen_interfaces": f"{given['address']}:{given['port']}",
    "enable_dht": False, "enable_lsd": False, "enable_upnp": False, "enable_natpmp": False,
    "enable_incoming_utp": False, "enable_outgoing_utp": False,
    "out_enc_policy": int(lt.enc_policy.disabled), "in_enc_policy": int(lt.enc_policy.disabled),
    "allow_multiple_connections_per_ip": True, "smooth_connects": False, "close_redundant_connections": False, "min_reconnect_time": 1,
    "connections_limit": 2000, "connection_speed": 1000, "torrent_connect_boost": 255, "listen_queue_size": 1000,
    # With few slots the seed sends whole pieces soon, which the receivers can then pass on.
    "unchoke_slots_limit": 3 if is_seed else 6, "unchoke_interval": 2, "optimistic_unchoke_interval": 30, "seeding_piece_quota": 20,
    "choking_algorithm": int(lt.choking_algorithm_t.fixed_slots_choker),
    "seed_choking_algorithm": int(lt.seed_choking_algorithm_t.round_robin),
    "max_out_request_queue": 1000, "max_allowed_in_request_queue": 4000, "request_queue_time": 3, "whole_pieces_threshold": 20,
    "send_buffer_watermark": 512 * 1024, "send_not_sent_low_watermark": 16384, "tick_interval": 100,
    "aio_threads": 2, "hashing_threads": 1, "max_queued_disk_bytes": 16 << 20, "disk_io_read_mode": 0, "disk_io_write_mode": 0,
    "alert_mask": lt.alert.category_t.status_notification | lt.alert.category_t.error_notification,
})

# By default, private addresses are in a class of peers that ignores the unchoke slots.
everybody = lt.ip_filter()
everybody.add_rule("0.0.0.0", "255.255.255.255", 1 << lt.session.global_peer_class_id)
session.set_peer_class_filter(everybody)

params = lt.add_torrent_params()
params.ti = lt.torrent_info(given["torrent"])
params.save_path = given["directory"]
params.flags = lt.torrent_flags.default_flags & ~lt.torrent_flags.auto_managed & ~lt.torrent_flags.paused
if is_seed:
    params.flags |= lt.torrent_flags.seed_mode
params.max_connections = 2000
params.max_uploads = -1

Path(given["readyFile"]).touch()
while not is_seed and not Path(given["goFile"]).exists():
    time.sleep(0.01)
torrent = session.add_torrent(params)
for address in given["peers"]:
    torrent.connect_peer((address, given["port"]))

while True:
    session.wait_for_alert(500)
    for alert in session.pop_alerts():
        if isinstance(alert, lt.torrent_finished_alert) and not Path(given["doneFile"]).exists():
            Path(given["doneFile"]).touch()
        elif alert.category() & lt.alert.category_t.error_notification:
            print(alert.message(), file=sys.stderr, flush=True)
