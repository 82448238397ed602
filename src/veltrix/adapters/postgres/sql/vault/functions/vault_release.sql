-- Lets a registration process delete keys that it reserved itself, and no others. Their ids begin with the hash
-- of a secret that only this process knows.
CREATE OR REPLACE FUNCTION vault.release(p_secret bytea, p_ids uuid[]) RETURNS void
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
    DELETE FROM vault.keys WHERE id = ANY (p_ids) AND substr(uuid_send(id), 1, 8) = substr(sha256(p_secret), 1, 8)
$$;

REVOKE EXECUTE ON FUNCTION vault.release FROM PUBLIC;
GRANT EXECUTE ON FUNCTION vault.release TO veltrix_registration;
