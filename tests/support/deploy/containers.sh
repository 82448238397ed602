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
compose="$2 --project-name veltrix-test --file deploy/compose/compose.yaml"
$compose up --no-build --detach
answers https://localhost/
ours=veltrix-test_veltrix_1
$1 exec $ours veltrix member invite --organizer acme --email you@example.org
key=$($1 exec $ours veltrix key create --organizer acme --json | grep -o 'vk_[^"]*')
event=$(curl --silent --insecure https://localhost/v1/events -H "Authorization: Bearer $key" -H 'Content-Type: application/json' -d '{
  "slug": "evening", "title": "Evening", "time_zone": "Europe/Berlin", "starts_at": "2031-10-04T19:00", "ends_at": "2031-10-04T22:00",
  "pools": [{"key": "hall", "capacity": 2}], "categories": [{"key": "seat", "title": "Seat", "pools": ["hall"]}]
}' | grep -o 'evt_[0-9a-f]*' | head -n 1)
curl --silent --insecure --output /dev/null -X POST "https://localhost/v1/events/$event/open" -H "Authorization: Bearer $key"
curl --silent --insecure "https://localhost/v1/events/$event/registrations" -H 'Content-Type: application/json' \
  -d '{"contact": {"name": "Ada Lovelace", "email": "ada@example.org"}, "seats": [{"category": "seat"}]}'
curl --silent --insecure --output /dev/null --write-out 'metrics %{http_code}\n' https://localhost/metrics
timeout 60 sh -c "until $1 logs veltrix-test_mail_1 2>&1 | grep '^To: Ada Lovelace'; do sleep 1; done"
$compose down --volumes
