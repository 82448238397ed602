# Uses the image and the compose file as their manual says, in a network of its own. $1 is podman, $2 podman-compose.
set -eux
ip link set lo up
answers() { curl --silent --insecure --fail --retry 120 --retry-all-errors --retry-delay 1 --output /dev/null "$1"; }

# docs/operators/containers.md, "Run the image"
$1 run --detach --name alone --read-only --tmpfs /tmp --volume alone:/var/lib/veltrix --publish 127.0.0.1:8080:8080 veltrix
answers http://127.0.0.1:8080/readyz
$1 exec alone veltrix doctor
$1 stop --time 60 alone
$1 inspect --format 'ended with {{.State.ExitCode}}' alone

# deploy/compose/compose.yaml
podman=$1 compose=$2
trap '$compose --profile cluster logs --tail 5 >&2; $compose --profile cluster down --volumes --timeout 1' EXIT
post() { curl --silent --insecure --fail-with-body -X POST -H 'Content-Type: application/json' -H 'Prefer: wait=20' "$@"; }
eventually() { timeout 180 sh -c "until $1; do sleep 2; done"; }

sell_a_ticket() { # SERVICE URL
    local veltrix="$podman exec veltrix-test_$1_1 veltrix" login event
    answers "$2/time"
    $veltrix member invite --organizer acme --email you@example.org
    login="Authorization: Bearer $($veltrix key create --organizer acme --json | grep -o 'vk_[^"]*')"
    event=$(post "$2/v1/events" -H "$login" -d '{
        "slug": "evening", "title": "Evening", "time_zone": "Europe/Berlin",
        "starts_at": "2031-10-04T19:00", "ends_at": "2031-10-04T22:00",
        "pools": [{"key": "hall", "capacity": 2}], "categories": [{"key": "seat", "title": "Seat", "pools": ["hall"]}]
    }' | grep -o 'evt_[0-9a-f]*' | head -n 1)
    post "$2/v1/events/$event/open" -H "$login" --output /dev/null
    post "$2/v1/events/$event/registrations" \
        -d '{"contact": {"name": "Ada Lovelace", "email": "'"$1"'@example.org"}, "seats": [{"category": "seat"}]}' |
        sed 's/.*"status":"confirmed".*/ticket confirmed/'
    curl --silent --insecure --output /dev/null --write-out 'metrics %{http_code}\n' "$2/metrics"
    eventually "$podman logs veltrix-test_mail_1 2>&1 | grep '^To: Ada Lovelace <$1@'"
}

$compose up --no-build --detach
sell_a_ticket veltrix https://localhost
$compose down

$compose --profile cluster up --no-build --detach
sell_a_ticket registration https://localhost:8443
$podman exec veltrix-test_registration_1 veltrix audit
eventually "$podman exec veltrix-test_prometheus_1 promtool query instant http://localhost:9090 'sum(up)' | grep '=> 5 '"
$podman logs veltrix-test_grafana_1
