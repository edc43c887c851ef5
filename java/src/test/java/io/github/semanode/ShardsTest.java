package io.github.semanode;

import static org.assertj.core.api.Assertions.assertThat;

import com.google.gson.Gson;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.Set;
import org.junit.jupiter.api.Test;

/** Runs the cases on which the clients of all languages must agree. */
class ShardsTest {
    private record Division(String name, List<String> shards, String group, Map<String, Set<String>> shares) {}

    private record Member(String owner, String key, String member) {}

    private record Cases(List<Division> assignments, List<Member> members) {}

    @Test
    void groupsAndSharesAreThoseOfTheOtherClients() throws IOException {
        assertThat(cases().assignments).isNotEmpty().allSatisfy(expected -> {
            List<String> shards = new Shards("feeds", expected.shards).sorted();
            assertThat(SpreadNames.group("feeds", shards)).isEqualTo("feeds/groups/" + expected.group);
            assertThat(Assignment.shares(shards, expected.shares.keySet())).isEqualTo(expected.shares);
        });
    }

    @Test
    void memberOwnersAreThoseOfTheOtherClients() throws IOException {
        assertThat(cases().members).isNotEmpty().allSatisfy(expected -> {
            assertThat(SpreadNames.memberOwner(expected.owner, expected.key)).isEqualTo(expected.member);
        });
    }

    private static Cases cases() throws IOException {
        return new Gson().fromJson(Files.readString(Path.of("../tests/conformance/spread.json")), Cases.class);
    }
}
