# Starts Kafka as the image apache/kafka does: each variable KAFKA_A_B becomes the setting a.b.
set -eu
for variable in "${!KAFKA_@}"; do
    echo "$(tr A-Z_ a-z. <<<"${variable#KAFKA_}")=${!variable}"
done >/tmp/server.properties
java=(java -Xmx384m -XX:TieredStopAtLevel=1 -cp '/opt/kafka/*')
"${java[@]}" kafka.tools.StorageTool format --ignore-formatted --cluster-id VeltrixTestsAAAAAAAAAA \
    --config /tmp/server.properties
exec "${java[@]}" kafka.Kafka /tmp/server.properties
