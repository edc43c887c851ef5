SET statement_timeout = 0;
SET lock_timeout = 0;
SET idle_in_transaction_session_timeout = 0;
SET client_encoding = 'UTF8';
SET standard_conforming_strings = on;
SELECT pg_catalog.set_config('search_path', '', false);
SET check_function_bodies = false;
SET xmloption = content;
SET client_min_messages = warning;
SET row_security = off;
SET default_tablespace = '';
SET default_table_access_method = heap;
CREATE TABLE public.sema_fence (
    resource text NOT NULL,
    token bigint NOT NULL,
    CONSTRAINT sema_fence_token_check CHECK ((token > 0))
);
INSERT INTO public.sema_fence VALUES ('account/7', 5);
INSERT INTO public.sema_fence VALUES ('Account/7', 9);
INSERT INTO public.sema_fence VALUES ('café', 1799000000000001);
ALTER TABLE ONLY public.sema_fence
    ADD CONSTRAINT sema_fence_pkey PRIMARY KEY (resource);
