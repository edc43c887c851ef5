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
CREATE FUNCTION public.sema_fence_advanced() RETURNS trigger
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO '$user', 'public'
    AS $$ BEGIN
		DELETE FROM sema_fence_holder WHERE resource = NEW.resource AND beside < NEW.token;
		INSERT INTO sema_fence_holder VALUES (NEW.resource, NEW.token, NEW.token) ON CONFLICT DO NOTHING;
		RETURN NULL;
	END $$;
SET default_tablespace = '';
SET default_table_access_method = heap;
CREATE TABLE public.sema_fence (
    resource text NOT NULL,
    token bigint NOT NULL,
    CONSTRAINT sema_fence_token_check CHECK ((token > 0))
);
CREATE TABLE public.sema_fence_holder (
    resource text NOT NULL,
    number bigint NOT NULL,
    beside bigint NOT NULL
);
INSERT INTO public.sema_fence VALUES ('account/7', 5);
INSERT INTO public.sema_fence VALUES ('Account/7', 9);
INSERT INTO public.sema_fence VALUES ('café', 1799000000000001);
INSERT INTO public.sema_fence VALUES ('pool', 12);
INSERT INTO public.sema_fence_holder VALUES ('account/7', 5, 5);
INSERT INTO public.sema_fence_holder VALUES ('Account/7', 9, 9);
INSERT INTO public.sema_fence_holder VALUES ('café', 1799000000000001, 1799000000000001);
INSERT INTO public.sema_fence_holder VALUES ('pool', 12, 12);
INSERT INTO public.sema_fence_holder VALUES ('pool', 10, 12);
ALTER TABLE ONLY public.sema_fence_holder
    ADD CONSTRAINT sema_fence_holder_pkey PRIMARY KEY (resource, number);
ALTER TABLE ONLY public.sema_fence
    ADD CONSTRAINT sema_fence_pkey PRIMARY KEY (resource);
CREATE TRIGGER sema_fence_advanced AFTER INSERT OR UPDATE OF token ON public.sema_fence FOR EACH ROW EXECUTE FUNCTION public.sema_fence_advanced();
ALTER TABLE ONLY public.sema_fence_holder
    ADD CONSTRAINT sema_fence_holder_resource_fkey FOREIGN KEY (resource) REFERENCES public.sema_fence(resource) ON DELETE CASCADE;
