"""The queries of flights.py, which describes the tables.

Each query has a total order or a single row. They need at least 3,000 flights for a result that is not empty.
"""

from typing import NamedTuple


class Query(NamedTuple):
    name: str
    sql: str
    # The same question for DuckDB, if the statement uses a table function of logbus.
    reference: str | None = None


# The last record of each key, unless it is a tombstone.
LATEST = """(SELECT * FROM (SELECT * FROM {planes} QUALIFY "offset" = max("offset") OVER (PARTITION BY key))
    WHERE value IS NOT NULL)"""


def with_latest(name: str, sql: str) -> Query:
    return Query(name, sql.replace("{latest}", "latest('{planes}')"), sql.replace("{latest}", LATEST))


QUERIES = [
    # Filters
    Query(
        "every field",
        """SELECT "row", year, month, day, dep_time, sched_dep_time, dep_delay, arr_time, sched_arr_time, arr_delay,
            carrier, flight, tailnum, air_time, hour, minute, route, epoch_ms(time_hour) AS time_hour
        FROM {flights} WHERE "row" % 37 = 0 OR dep_time IS NULL ORDER BY "row" """,
    ),
    Query(
        "one key",
        """SELECT partition, "offset", timestamp, key, flight FROM {flights} WHERE key = 'N725MQ' ORDER BY "offset" """,
    ),
    Query(
        "AND, OR, IN and BETWEEN",
        """SELECT "row", carrier, dep_delay FROM {flights}
        WHERE carrier IN ('AA', 'DL', 'UA') AND (dep_delay BETWEEN 120 AND 180 OR arr_delay < -55) ORDER BY "row" """,
    ),
    Query(
        "text functions and headers",
        """SELECT DISTINCT lower(substr(tailnum, 1, 3)) || '/' || carrier AS label, headers ->> '$.origin' AS origin
        FROM {flights} WHERE tailnum LIKE 'N_2%A' ORDER BY label, origin""",
    ),
    Query(
        "top ten by a computed column",
        """SELECT "row", CAST(route ->> '$.distance' AS INTEGER) * 60.0 / air_time AS mph FROM {flights}
        WHERE air_time > 0 ORDER BY mph DESC, "row" LIMIT 10 OFFSET 2""",
    ),
    Query(
        "JSON paths into the value",
        """SELECT value ->> '$.route.dest' AS dest, count(value ->> '$.tailnum') AS known,
            sum(CAST(value ->> '$.dep_delay' AS INTEGER)) AS delay, count(value ->> '$.absent') AS absent
        FROM {flights} WHERE (value ->> '$.route.origin') = 'EWR' GROUP BY 1 ORDER BY 1""",
    ),
    # Groups
    Query(
        "hot keys",
        "SELECT key, count(*) AS n FROM {flights} GROUP BY key ORDER BY n DESC, key LIMIT 20",
    ),
    Query(
        "aggregates by carrier",
        """SELECT carrier, count(*) AS n, avg(arr_delay) AS mean, min(dep_delay) AS low, max(dep_delay) AS high,
            sum(air_time) AS minutes, count(DISTINCT tailnum) AS planes
        FROM {flights} GROUP BY carrier ORDER BY carrier""",
    ),
    Query(
        "HAVING, FILTER and CASE",
        """SELECT route ->> '$.origin' AS origin, CASE WHEN hour < 12 THEN 'am' ELSE 'pm' END AS half, month,
            count(*) FILTER (WHERE dep_delay > 15) * 1.0 / count(*) AS late_share
        FROM {flights} GROUP BY 1, 2, 3 HAVING avg(dep_delay) > 8 ORDER BY 1, 2, 3""",
    ),
    Query(
        "EXCEPT",
        """SELECT route ->> '$.dest' AS dest FROM {flights} WHERE carrier = 'UA'
        EXCEPT SELECT route ->> '$.dest' FROM {flights} WHERE carrier = 'AA' ORDER BY 1""",
    ),
    # NULLs
    Query(
        "counts of NULLs",
        """SELECT count(*) AS n, count(key) AS keys, count(tailnum) AS tails, count(dep_time) AS departed,
            count(air_time) AS landed, count(nullif(dep_delay, 0)) AS not_on_time,
            avg(coalesce(arr_delay, dep_delay, 0)) AS delay
        FROM {flights}""",
    ),
    Query(
        "three-valued logic",
        """SELECT CASE WHEN arr_delay > dep_delay THEN 'lost' WHEN NOT (arr_delay > dep_delay) THEN 'kept' END AS time,
            count(*) AS n, sum(arr_delay) AS delay, count(*) FILTER (WHERE dep_delay NOT IN (0, NULL)) AS never,
            count(*) FILTER (WHERE arr_delay IS NOT DISTINCT FROM dep_delay) AS same
        FROM {flights} GROUP BY 1 ORDER BY 1""",
    ),
    # Window functions
    Query(
        "rank within a group",
        """SELECT * FROM (
            SELECT carrier, "row", arr_delay, rank() OVER (PARTITION BY carrier ORDER BY arr_delay DESC) AS place
            FROM {flights} WHERE arr_delay IS NOT NULL) AS ranked
        WHERE place <= 3 ORDER BY carrier, place, "row" """,
    ),
    Query(
        "lag and lead",
        """SELECT key, "row", timestamp - lag(timestamp) OVER w AS gap, lead(route ->> '$.dest') OVER w AS next_dest
        FROM {flights} WHERE carrier = 'VX' AND key IS NOT NULL
        WINDOW w AS (PARTITION BY key ORDER BY timestamp, "row") ORDER BY "row" """,
    ),
    Query(
        "running total and moving average",
        """WITH daily AS (SELECT month, day, count(*) AS n, avg(dep_delay) AS delay FROM {flights} GROUP BY 1, 2)
        SELECT month, day, sum(n) OVER (ORDER BY month, day) AS total,
            avg(delay) OVER (ORDER BY month, day ROWS BETWEEN 6 PRECEDING AND CURRENT ROW) AS weekly
        FROM daily ORDER BY month, day""",
    ),
    # Joins
    Query(
        "join with airlines",
        """SELECT a.name, count(*) AS n, avg(f.dep_delay) AS delay
        FROM {flights} f JOIN airlines a ON a.carrier = f.carrier GROUP BY a.name ORDER BY a.name""",
    ),
    Query(
        "LEFT JOIN with airlines",
        """SELECT a.key, count(f.flight) AS n, max(f.arr_delay) AS worst
        FROM airlines a LEFT JOIN {flights} f ON f.carrier = a.key AND (f.route ->> '$.dest') = 'LAX'
        GROUP BY a.key ORDER BY a.key""",
    ),
    Query(
        "NOT EXISTS",
        """SELECT name FROM airlines a
        WHERE NOT EXISTS (SELECT 1 FROM {flights} f WHERE f.carrier = a.carrier AND f.air_time > 300) ORDER BY name""",
    ),
    Query(
        "self-join",
        """SELECT a.carrier, count(*) AS pairs, avg(b.dep_delay - a.dep_delay) AS change
        FROM {flights} a JOIN {flights} b
            ON b.tailnum = a.tailnum AND b.month = a.month AND b.day = a.day AND b.sched_dep_time > a.sched_dep_time
        WHERE a.dep_delay > 30 GROUP BY 1 ORDER BY 1""",
    ),
    Query(
        "scalar and IN subqueries",
        """SELECT carrier, count(*) AS n FROM {flights}
        WHERE dep_delay > (SELECT avg(dep_delay) FROM {flights} WHERE partition = 0)
            AND carrier IN (SELECT key FROM airlines WHERE name LIKE '%Airways%') GROUP BY 1 ORDER BY 1""",
    ),
    # Last values
    with_latest(
        "last value of each key",
        """SELECT key, partition, "offset", flight, route ->> '$.dest' AS dest FROM {latest} AS p ORDER BY key""",
    ),
    with_latest(
        "a condition applies after latest()",
        """SELECT a.name, count(*) AS planes FROM {latest} AS p JOIN airlines a USING (carrier)
        WHERE p.dep_delay > 0 AND p."offset" < {late_offset} GROUP BY 1 ORDER BY 1""",
    ),
    with_latest(
        "keys that end with a tombstone",
        """SELECT key, count(*) - count(value) AS tombstones, count(carrier) AS flights FROM {planes}
        WHERE key NOT IN (SELECT key FROM {latest} AS p) GROUP BY key ORDER BY key""",
    ),
    # Conditions that become the fetch range
    Query(
        "partitions and offsets",
        """SELECT partition, "offset", "row" FROM {flights}
        WHERE partition IN (1, 3) AND "offset" > {late_offset} AND "offset" <= {late_offset} + 50 ORDER BY 1, 2""",
    ),
    Query(
        "ranges joined by OR",
        """SELECT partition, "offset", "row" FROM {flights}
        WHERE (partition = 0 AND "offset" < 5) OR (partition >= 2 AND "offset" IN (7, {late_offset})) ORDER BY 1, 2""",
    ),
    Query(
        "since a time",
        """SELECT partition, count(*) AS n, min("offset") AS first_offset, min(timestamp) AS first_time
        FROM {flights} WHERE timestamp >= {late_time} GROUP BY 1 ORDER BY 1""",
    ),
    # Timestamps are out of order, so records within the range follow records beyond it.
    Query(
        "between two times",
        """SELECT "row", timestamp FROM {flights}
        WHERE timestamp > {late_time} - 3600000 AND timestamp < {late_time} + 3600000 ORDER BY 1""",
    ),
    Query(
        "a join of two ranges of one topic",
        """SELECT a."offset", a.flight AS one, b.flight AS other FROM {flights} a JOIN {flights} b
            ON b."offset" = a."offset" + 100
        WHERE a.partition = 0 AND a."offset" < 100 AND b.partition = 2 ORDER BY 1""",
    ),
    # Tumbling windows
    Query(
        "windows by record timestamp",
        """SELECT window_start, window_end, count(*) AS n, avg(dep_delay) AS delay FROM tumble('{flights}', '90m')
        GROUP BY 1, 2 ORDER BY 1""",
        """SELECT window_start, window_start + 5400000 AS window_end, count(*) AS n, avg(dep_delay) AS delay
        FROM (SELECT *, timestamp - timestamp % 5400000 AS window_start FROM {flights}) GROUP BY 1 ORDER BY 1""",
    ),
    Query(
        "windows by a field",
        """SELECT window_start, carrier, max(arr_delay) AS worst FROM tumble('{flights}', '1d', time => 'time_hour')
        GROUP BY 1, 2 ORDER BY 1, 2""",
        """SELECT epoch_ms(date_trunc('day', time_hour)) AS window_start, carrier, max(arr_delay) AS worst
        FROM {flights} GROUP BY 1, 2 ORDER BY 1, 2""",
    ),
]
