CREATE TABLE sema_fence (resource text PRIMARY KEY, token bigint NOT NULL CHECK (token > 0));
CREATE TABLE account (id bigint PRIMARY KEY, balance bigint NOT NULL);
